// The landing page for a user who is not authorized to describe the cluster.

import { encode, get, poll } from "./api.js";
import { staleNotice, topicStatus } from "./availability.js";
import { count, el, patch } from "./dom.js";
import { groupList } from "./groups.js";
import { listing } from "./listing.js";

const POLL_MS = 5000;

/** @type {import("./app.js").Page} */
export async function showOverview(main, signal, principal) {
  const topics = listing([
    { title: "Topic", value: (topic) => topic.name, show: (topic) => el("div", null, el("a", { href: `#/topics/${encode(topic.name)}` }, topic.name), topicStatus(topic)) },
    { title: "#Partitions", value: (topic) => topic.partitions, show: (topic) => count(topic.partitions) },
  ], "You have no access to any topic. Ask an administrator for an ACL.");
  const groups = groupList("You have no access to any consumer group.");
  const notices = el("div");
  async function load() {
    const [topicData, groupData] = await Promise.all([get("topics", signal), get("groups?lag=true", signal)]);
    patch(notices, staleNotice(topicData));
    topics.show(topicData.topics.filter((/** @type {any} */ topic) => !topic.internal));
    groups.show({ ...groupData, stale: false });
  }
  await load();
  main.replaceChildren(el("h1", null, "Overview"),
    el("p", null, "You are authenticated as ", el("strong", null, principal), ". To connect an application, see ", el("a", { href: "#/clients" }, "Client setup"), "."),
    el("p", { class: "quiet" }, "Cluster health is hidden because it requires the DESCRIBE permission on the cluster."),
    notices, el("h2", null, "Your topics"), topics.element, el("h2", null, "Your consumer groups"), groups.element);
  poll(load, signal, POLL_MS, true);
}
