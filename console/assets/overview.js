// The landing page for a user who is not authorized to describe the cluster.

import { encoded, get, repeat } from "./api.js";
import { staleNotice, topicStatus } from "./availability.js";
import { count, make, renew } from "./dom.js";
import { groupList } from "./groups.js";
import { listing } from "./listing.js";

const INTERVAL_MS = 5000;

/** @type {import("./app.js").Page} */
export async function showOverview(main, signal, principal) {
  const topics = listing([
    { title: "Topic", value: (topic) => topic.name, show: (topic) => make("div", null, make("a", { href: `#/topics/${encoded(topic.name)}` }, topic.name), topicStatus(topic)) },
    { title: "#Partitions", value: (topic) => topic.partitions, show: (topic) => count(topic.partitions) },
  ], "You have no access to any topic. Ask an administrator for an ACL.");
  const groups = groupList("You have no access to any consumer group.");
  const notices = make("div");
  async function look() {
    const [found, foundGroups] = await Promise.all([get("topics", signal), get("groups?lag=true", signal)]);
    renew(notices, staleNotice(found));
    topics.show(found.topics.filter((/** @type {any} */ topic) => !topic.internal));
    groups.show({ ...foundGroups, stale: false });
  }
  await look();
  main.replaceChildren(make("h1", null, "Overview"),
    make("p", null, "You are authenticated as ", make("strong", null, principal), ". To connect an application, see ", make("a", { href: "#/clients" }, "Client setup"), "."),
    make("p", { class: "quiet" }, "Cluster health is hidden because it requires the DESCRIBE permission on the cluster."),
    notices, make("h2", null, "Your topics"), topics.element, make("h2", null, "Your consumer groups"), groups.element);
  repeat(look, signal, INTERVAL_MS, true);
}
