// Security: who may do what, who can log in, and how much they may use.

import { change, encoded, get } from "./api.js";
import { count, make, prose, table } from "./dom.js";
import { attempt, choice } from "./forms.js";

/** Of so many rows a browser makes a table at once. */
const ROWS = 200;
const PASSWORD_LENGTH = 24;

/** @type {Record<string, string[]>} What can be done to what, in the order in which people ask for it. */
const OPERATIONS = {
  Topic: ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "ALTER_CONFIGS", "DESCRIBE_CONFIGS"],
  Group: ["READ", "DELETE", "DESCRIBE", "ALTER_CONFIGS", "DESCRIBE_CONFIGS"],
  Cluster: ["CREATE", "ALTER", "DESCRIBE", "ALTER_CONFIGS", "DESCRIBE_CONFIGS", "IDEMPOTENT_WRITE", "CLUSTER_ACTION"],
  TransactionalId: ["WRITE", "DESCRIBE"],
  DelegationToken: ["DESCRIBE"],
  User: ["CREATE_TOKENS", "DESCRIBE_TOKENS"],
};
const LIMITS = {
  producer_byte_rate: "Produce rate (bytes/s)",
  consumer_byte_rate: "Consume rate (bytes/s)",
  request_percentage: "Request time (% of one thread)",
};

/** @type {Record<string, [string, import("./app.js").Page]>} */
const parts = { "": ["ACLs", showRules], users: ["Users", showUsers], quotas: ["Quotas", showQuotas] };

/** @type {import("./app.js").Page} */
export async function showSecurity(main, signal, name) {
  const place = make("div");
  const here = Object.hasOwn(parts, name) ? name : "";
  await parts[here][1](place, signal, "");
  const tabs = Object.entries(parts).map(([part, [title]]) =>
    make("a", { href: `#/security${part && `/${part}`}`, "aria-current": part === here && "page" }, title));
  main.replaceChildren(make("h1", null, "Security"), make("nav", { class: "tabs", "aria-label": "Security" }, tabs), place);
}

/** @param {unknown} error */
const told = (error) => make("span", { class: "bad" }, prose(error instanceof Error ? error.message : String(error)));

/**
 * A form that does something, and says what came of it.
 * @param {string} label
 * @param {() => Promise<import("./dom.js").Child>} work
 * @param {...Node} fields
 */
function form(label, work, ...fields) {
  const outcome = make("div", { role: "status" });
  const button = /** @type {HTMLButtonElement} */ (make("button", null, label));
  async function submit(/** @type {Event} */ event) {
    event.preventDefault();
    button.disabled = true;
    await attempt(outcome, work);
    button.disabled = false;
  }
  return make("div", null, make("form", { onsubmit: submit }, ...fields, button), outcome);
}

/**
 * What a table has no rows for.
 * @param {number} all
 * @param {string} command
 */
const more = (all, command) => make("p", { class: "quiet" }, all > ROWS && prose(`${count(all - ROWS)} more are not shown. Run \`${command}\` to see them all.`));

/**
 * A button that takes something away, when it is pressed twice.
 * @param {string} what
 * @param {() => Promise<void>} work
 */
function removal(what, work) {
  let isSure = false;
  const button = make("button", { type: "button", class: "danger", "aria-label": `Delete ${what}`, onclick: async () => {
    if (isSure) {
      await work().catch((error) => button.replaceWith(told(error)));
      // What had the focus is gone.
      document.querySelector("main")?.focus({ preventScroll: true });
      return;
    }
    isSure = true;
    button.replaceChildren("Confirm");
    button.setAttribute("aria-label", `Confirm: delete ${what}`);
  } }, "Delete");
  return button;
}

/**
 * @param {string} label
 * @param {Record<string, unknown>} [attributes]
 * @returns {[HTMLElement, HTMLInputElement]}
 */
function field(label, attributes) {
  const input = /** @type {HTMLInputElement} */ (make("input", { autocomplete: "off", spellcheck: "false", ...attributes }));
  return [make("label", null, label, input), input];
}

/** What somebody does to something: four fields that go together. */
function deed() {
  const [ofUser, user] = field("User", { required: true, placeholder: "alice" });
  const operation = choice(OPERATIONS.Topic);
  const [ofName, name] = field("Resource name", { required: true, placeholder: "orders" });
  const kind = choice(Object.keys(OPERATIONS), { onchange: () => {
    operation.replaceChildren(...choice(OPERATIONS[kind.value]).children);
    ofName.hidden = name.disabled = kind.value === "Cluster";
  } });
  const read = () => ({ user: user.value.replace(/^User:/, ""), operation: operation.value, resource: kind.value, name: kind.value === "Cluster" ? "kafka-cluster" : name.value });
  return { fields: [ofUser, make("label", null, "Operation", operation), make("label", null, "Resource type", kind), ofName], read };
}

/** @type {import("./app.js").Page} */
async function showRules(place, signal) {
  const rules = make("div");
  const filter = /** @type {HTMLInputElement} */ (make("input", { type: "search", oninput: () => draw() }));
  /** @type {{authorizer: boolean, open_without_rules?: boolean, acls: any[]}} */
  let found = { authorizer: false, acls: [] };

  async function look() {
    found = await get("acls", signal);
    draw();
  }

  function draw() {
    const nothing = found.open_without_rules ? "No ACLs are defined. Resources without ACLs are open to all users." : "No ACLs are defined, so only super users have access.";
    const text = filter.value.trim().toLowerCase();
    const wanted = found.acls.filter((acl) => `${acl.principal} ${acl.name}`.toLowerCase().includes(text));
    const rows = wanted.slice(0, ROWS).map((acl) => [
      make("span", { class: acl.permission === "DENY" ? "state bad" : "state good" }, acl.permission),
      acl.principal,
      acl.operation,
      `${acl.resource} ${acl.name}${acl.pattern === "PREFIXED" ? " (prefixed)" : ""}`,
      acl.host,
      removal(`the ${acl.operation} ACL for ${acl.principal} on ${acl.name}`, async () => { await change("DELETE", "acls", acl); await look(); }),
    ]);
    rules.replaceChildren(
      wanted.length ? table(["Permission", "Principal", "Operation", "Resource", "Host~", "Actions"], rows)
        : make("p", { class: "empty" }, found.acls.length ? "No ACLs match the filter." : nothing),
      make("p", { class: "quiet" }, wanted.length > ROWS && `${count(wanted.length - ROWS)} more ACLs are not shown. Use the filter to find them.`),
    );
  }

  await look();
  if (!found.authorizer) {
    place.replaceChildren(make("div", { class: "notice warn" },
      make("p", null, "ACLs are disabled: no authorizer is configured, so every client has full access."),
      make("p", null, prose("To enable authentication and ACLs, start the broker with `OTTLA_USERS=alice:secret`, which makes alice a super user. If you already have users, set `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer` and `super.users=User:alice`."))));
    return;
  }
  place.replaceChildren(question(look),
    make("h2", null, "ACLs"),
    make("form", { onsubmit: (/** @type {Event} */ event) => event.preventDefault() }, make("label", { class: "wide" }, "Filter by principal or resource name", filter)),
    rules, addition(look));
}

/**
 * May alice write to orders?
 * @param {() => Promise<void>} look
 */
function question(look) {
  const { fields, read } = deed();
  async function ask() {
    const { user, operation, resource, name } = read();
    const answer = await get(`acls/check?${new URLSearchParams({ user, operation, resource, name })}`);
    const allow = async () => {
      await change("POST", "acls", { principal: `User:${user}`, operation, resource, name });
      await look();
      answered.replaceWith(await ask().catch(told));
    };
    const answered = make("div", { class: answer.allowed ? "notice good" : "notice bad" },
      make("p", null, make("strong", null, answer.allowed ? "Allowed" : "Denied"), `: ${operation} on ${resource} ${name} for ${user}. Reason: ${answer.because}.`),
      answer.cure && make("p", null, prose(`${answer.cure}.`)),
      !answer.allowed && !answer.rule && make("div", { class: "actions" }, make("button", { type: "button", onclick: () => allow().catch((error) => answered.append(told(error))) }, "Create an ACL to allow this")));
    return answered;
  }
  return make("section", { "aria-label": "Check access" }, make("h2", null, "Check access"), form("Check", ask, ...fields));
}

/** @param {() => Promise<void>} look */
function addition(look) {
  const { fields, read } = deed();
  const pattern = choice(["LITERAL", "PREFIXED"]);
  const permission = choice(["ALLOW", "DENY"]);
  const [ofHost, host] = field("Host", { placeholder: "*" });
  async function add() {
    const { user, ...rule } = read();
    await change("POST", "acls", { ...rule, principal: `User:${user}`, pattern: rule.resource === "Cluster" ? "LITERAL" : pattern.value, permission: permission.value, host: host.value || "*" });
    await look();
    return make("span", { class: "good" }, "The ACL was created.");
  }
  return make("details", null, make("summary", null, "Create ACL"), form("Create", add, make("label", null, "Permission", permission), ...fields, make("label", null, "Pattern type", pattern), ofHost));
}

/** @type {import("./app.js").Page} */
async function showUsers(place, signal) {
  const list = make("div");
  const [ofName, name] = field("Username", { required: true });
  const [ofPassword, password] = field("Password", { required: true, type: "password", autocomplete: "new-password" });
  let clientsLogIn = false;

  async function look() {
    const { users, clients_log_in } = await get("users", signal);
    clientsLogIn = clients_log_in;
    const rows = users.slice(0, ROWS).map((/** @type {any} */ user) => [
      user.name,
      user.in_settings ? "Broker configuration" : user.mechanisms.join(", "),
      user.in_settings ? null : removal(`user ${user.name}`, async () => { await change("DELETE", `users/${encoded(user.name)}`); await look(); }),
    ]);
    list.replaceChildren(
      users.length ? table(["Username", "Credentials", "Actions"], rows) : make("p", { class: "empty" }, "No users are defined."),
      more(users.length, "ottla user list"),
    );
  }

  async function set() {
    await change("PUT", `users/${encoded(name.value)}`, { password: password.value });
    const said = `The password for ${name.value} was saved.`;
    password.value = "";
    password.type = "password";
    await look();
    return make("span", { class: "good" }, said);
  }

  /** The browser makes it, so that no answer ever has one. Without letters that look alike. */
  function invent() {
    const letters = "abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
    const fair = () => {
      for (;;) {
        const [byte] = crypto.getRandomValues(new Uint8Array(1));
        if (byte < 256 - (256 % letters.length)) return letters[byte % letters.length];
      }
    };
    password.type = "text";
    password.value = Array.from({ length: PASSWORD_LENGTH }, fair).join("");
    password.select();
  }

  await look();
  place.replaceChildren(
    ...(clientsLogIn ? [] : [make("div", { class: "notice warn" },
      make("p", null, "Password authentication is disabled: no listener uses SASL."),
      make("p", null, prose("To enable it, start the broker with `OTTLA_USERS=alice:secret`, or add a `SASL_SSL` listener and set `sasl.enabled.mechanisms=SCRAM-SHA-512`.")))]),
    list,
    make("h2", null, "Create a user or change a password"),
    form("Save", set, ofName, ofPassword, make("button", { type: "button", onclick: invent }, "Generate password")),
  );
}

/** @type {import("./app.js").Page} */
async function showQuotas(place, signal) {
  const list = make("div");
  const [ofUser, user] = field("User", { placeholder: "Any" });
  const [ofClient, client] = field("Client ID", { placeholder: "Any" });
  const limits = Object.entries(LIMITS).map(([key, title]) => /** @type {const} */ ([key, ...field(title, { type: "number", min: 0, step: "any", placeholder: "Unlimited" })]));

  async function look() {
    const { quotas } = await get("quotas", signal);
    const rows = quotas.slice(0, ROWS).map((/** @type {any} */ { entity, limits }) => [
      Object.entries(entity).map(([kind, name]) => (name === null ? `default ${kind}` : `${kind} ${name}`)).join(", "),
      Object.entries(limits).map(([key, limit]) => make("div", null, `${key}: ${count(/** @type {number} */ (limit))}`)),
      removal("this quota", async () => {
        await change("PUT", "quotas", { entity, limits: Object.fromEntries(Object.keys(limits).map((key) => [key, null])) });
        await look();
      }),
    ]);
    list.replaceChildren(
      quotas.length ? table(["Entity", "Limits", "Actions"], rows) : make("p", { class: "empty" }, "No quotas are defined."),
      more(quotas.length, "ottla quota list"),
    );
  }

  async function set() {
    const given = limits.filter(([, , input]) => input.value).map(([key, , input]) => [key, Number(input.value)]);
    if (!given.length) throw new Error("Enter at least one limit.");
    const entity = { ...((user.value || !client.value) && { user: user.value || null }), ...(client.value && { "client-id": client.value }) };
    await change("PUT", "quotas", { entity, limits: Object.fromEntries(given) });
    await look();
    return make("span", { class: "good" }, "The quota was saved.");
  }

  await look();
  place.replaceChildren(list, make("h2", null, "Set a quota"), form("Save", set, ofUser, ofClient, ...limits.map(([, label]) => label)));
}
