// The Security page: ACLs, users and quotas.

import { encode, get, mutate } from "./api.js";
import { count, el, prose, table } from "./dom.js";
import { attempt, select } from "./forms.js";

/** Limits rendering time. */
const MAX_ROWS = 200;
const PASSWORD_LENGTH = 24;

/** @type {Record<string, string[]>} The operations of each resource type, most common first. */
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
const TABS = { "": ["ACLs", showAcls], users: ["Users", showUsers], quotas: ["Quotas", showQuotas] };

/** @type {import("./app.js").Page} */
export async function showSecurity(main, signal, name) {
  const content = el("div");
  const current = Object.hasOwn(TABS, name) ? name : "";
  await TABS[current][1](content, signal, "");
  const tabs = Object.entries(TABS).map(([part, [title]]) =>
    el("a", { href: `#/security${part && `/${part}`}`, "aria-current": part === current && "page" }, title));
  main.replaceChildren(el("h1", null, "Security"), el("nav", { class: "tabs", "aria-label": "Security" }, tabs), content);
}

/** @param {unknown} error */
const errorText = (error) => el("span", { class: "bad" }, prose(error instanceof Error ? error.message : String(error)));

/**
 * A form that runs an action and shows its result.
 * @param {string} label
 * @param {() => Promise<import("./dom.js").Child>} action
 * @param {...Node} fields
 */
function form(label, action, ...fields) {
  const result = el("div", { role: "status" });
  const button = /** @type {HTMLButtonElement} */ (el("button", null, label));
  async function submit(/** @type {Event} */ event) {
    event.preventDefault();
    button.disabled = true;
    await attempt(result, action);
    button.disabled = false;
  }
  return el("div", null, el("form", { onsubmit: submit }, ...fields, button), result);
}

/**
 * A note on the rows that exceed the limit.
 * @param {number} all
 * @param {string} command
 */
const overflowNote = (all, command) => el("p", { class: "quiet" }, all > MAX_ROWS && prose(`${count(all - MAX_ROWS)} more are not shown. Run \`${command}\` to see them all.`));

/**
 * A delete button that needs a second click to confirm.
 * @param {string} target
 * @param {() => Promise<void>} action
 */
function deleteButton(target, action) {
  let isArmed = false;
  const button = el("button", { type: "button", class: "danger", "aria-label": `Delete ${target}`, onclick: async () => {
    if (isArmed) {
      await action().catch((error) => button.replaceWith(errorText(error)));
      // The focused button has been removed.
      document.querySelector("main")?.focus({ preventScroll: true });
      return;
    }
    isArmed = true;
    button.replaceChildren("Confirm");
    button.setAttribute("aria-label", `Confirm: delete ${target}`);
  } }, "Delete");
  return button;
}

/**
 * @param {string} label
 * @param {Record<string, unknown>} [attrs]
 * @returns {[HTMLElement, HTMLInputElement]}
 */
function field(label, attrs) {
  const input = /** @type {HTMLInputElement} */ (el("input", { autocomplete: "off", spellcheck: "false", ...attrs }));
  return [el("label", null, label, input), input];
}

/** The user, operation, resource type and resource name fields. */
function aclFields() {
  const [userLabel, user] = field("User", { required: true, placeholder: "alice" });
  const operation = select(OPERATIONS.Topic);
  const [nameLabel, name] = field("Resource name", { required: true, placeholder: "orders" });
  const kind = select(Object.keys(OPERATIONS), { onchange: () => {
    operation.replaceChildren(...select(OPERATIONS[kind.value]).children);
    nameLabel.hidden = name.disabled = kind.value === "Cluster";
  } });
  const read = () => ({ user: user.value.replace(/^User:/, ""), operation: operation.value, resource: kind.value, name: kind.value === "Cluster" ? "kafka-cluster" : name.value });
  return { fields: [userLabel, el("label", null, "Operation", operation), el("label", null, "Resource type", kind), nameLabel], read };
}

/** @type {import("./app.js").Page} */
async function showAcls(content, signal) {
  const list = el("div");
  const filter = /** @type {HTMLInputElement} */ (el("input", { type: "search", oninput: () => draw() }));
  /** @type {{authorizer: boolean, open_without_rules?: boolean, acls: any[]}} */
  let data = { authorizer: false, acls: [] };

  async function load() {
    data = await get("acls", signal);
    draw();
  }

  function draw() {
    const emptyText = data.open_without_rules ? "No ACLs are defined. Resources without ACLs are open to all users." : "No ACLs are defined, so only super users have access.";
    const text = filter.value.trim().toLowerCase();
    const matches = data.acls.filter((acl) => `${acl.principal} ${acl.name}`.toLowerCase().includes(text));
    const rows = matches.slice(0, MAX_ROWS).map((acl) => [
      el("span", { class: acl.permission === "DENY" ? "state bad" : "state good" }, acl.permission),
      acl.principal,
      acl.operation,
      `${acl.resource} ${acl.name}${acl.pattern === "PREFIXED" ? " (prefixed)" : ""}`,
      acl.host,
      deleteButton(`the ${acl.operation} ACL for ${acl.principal} on ${acl.name}`, async () => { await mutate("DELETE", "acls", acl); await load(); }),
    ]);
    list.replaceChildren(
      matches.length ? table(["Permission", "Principal", "Operation", "Resource", "Host~", "Actions"], rows)
        : el("p", { class: "empty" }, data.acls.length ? "No ACLs match the filter." : emptyText),
      el("p", { class: "quiet" }, matches.length > MAX_ROWS && `${count(matches.length - MAX_ROWS)} more ACLs are not shown. Use the filter to find them.`),
    );
  }

  await load();
  if (!data.authorizer) {
    content.replaceChildren(el("div", { class: "notice warn" },
      el("p", null, "ACLs are disabled: no authorizer is configured, so every client has full access."),
      el("p", null, prose("To enable authentication and ACLs, start the broker with `OTTLA_USERS=alice:secret`, which makes alice a super user. If you already have users, set `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer` and `super.users=User:alice`."))));
    return;
  }
  content.replaceChildren(accessCheck(load),
    el("h2", null, "ACLs"),
    el("form", { onsubmit: (/** @type {Event} */ event) => event.preventDefault() }, el("label", { class: "wide" }, "Filter by principal or resource name", filter)),
    list, createAclForm(load));
}

/**
 * The Check access form.
 * @param {() => Promise<void>} load
 */
function accessCheck(load) {
  const { fields, read } = aclFields();
  async function check() {
    const { user, operation, resource, name } = read();
    const data = await get(`acls/check?${new URLSearchParams({ user, operation, resource, name })}`);
    const allow = async () => {
      await mutate("POST", "acls", { principal: `User:${user}`, operation, resource, name });
      await load();
      notice.replaceWith(await check().catch(errorText));
    };
    const notice = el("div", { class: data.allowed ? "notice good" : "notice bad" },
      el("p", null, el("strong", null, data.allowed ? "Allowed" : "Denied"), `: ${operation} on ${resource} ${name} for ${user}. Reason: ${data.because}.`),
      data.cure && el("p", null, prose(`${data.cure}.`)),
      !data.allowed && !data.rule && el("div", { class: "actions" }, el("button", { type: "button", onclick: () => allow().catch((error) => notice.append(errorText(error))) }, "Create an ACL to allow this")));
    return notice;
  }
  return el("section", { "aria-label": "Check access" }, el("h2", null, "Check access"), form("Check", check, ...fields));
}

/** @param {() => Promise<void>} load */
function createAclForm(load) {
  const { fields, read } = aclFields();
  const pattern = select(["LITERAL", "PREFIXED"]);
  const permission = select(["ALLOW", "DENY"]);
  const [hostLabel, host] = field("Host", { placeholder: "*" });
  async function add() {
    const { user, ...acl } = read();
    await mutate("POST", "acls", { ...acl, principal: `User:${user}`, pattern: acl.resource === "Cluster" ? "LITERAL" : pattern.value, permission: permission.value, host: host.value || "*" });
    await load();
    return el("span", { class: "good" }, "The ACL was created.");
  }
  return el("details", null, el("summary", null, "Create ACL"), form("Create", add, el("label", null, "Permission", permission), ...fields, el("label", null, "Pattern type", pattern), hostLabel));
}

/** @type {import("./app.js").Page} */
async function showUsers(content, signal) {
  const list = el("div");
  const [nameLabel, name] = field("Username", { required: true });
  const [passwordLabel, password] = field("Password", { required: true, type: "password", autocomplete: "new-password" });
  let hasSasl = false;

  async function load() {
    const { users, clients_log_in } = await get("users", signal);
    hasSasl = clients_log_in;
    const rows = users.slice(0, MAX_ROWS).map((/** @type {any} */ user) => [
      user.name,
      user.in_settings ? "Broker configuration" : user.mechanisms.join(", "),
      user.in_settings ? null : deleteButton(`user ${user.name}`, () => remove(user.name)),
    ]);
    list.replaceChildren(
      users.length ? table(["Username", "Credentials", "Actions"], rows) : el("p", { class: "empty" }, "No users are defined."),
      overflowNote(users.length, "ottla user list"),
    );
  }

  async function remove(/** @type {string} */ user) {
    const { removed_acls: removed, kept_acls: kept } = await mutate("DELETE", `users/${encode(user)}`);
    await load();
    const text = kept ? `The user was deleted, but not its ACLs (${count(kept)}), which will apply to the next user of that name.`
      : `The user was deleted, with its ACLs (${count(removed)}).`;
    if (kept || removed) list.prepend(el("p", { class: `notice ${kept ? "warn" : "good"}`, role: "status" }, text));
  }

  async function save() {
    await mutate("PUT", `users/${encode(name.value)}`, { password: password.value });
    const message = `The password for ${name.value} was saved.`;
    password.value = "";
    password.type = "password";
    await load();
    return el("span", { class: "good" }, message);
  }

  /** Runs in the browser, so that no response contains a password. Omits look-alike characters. */
  function generate() {
    const letters = "abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
    const randomChar = () => {
      for (;;) {
        const [byte] = crypto.getRandomValues(new Uint8Array(1));
        if (byte < 256 - (256 % letters.length)) return letters[byte % letters.length];
      }
    };
    password.type = "text";
    password.value = Array.from({ length: PASSWORD_LENGTH }, randomChar).join("");
    password.select();
  }

  await load();
  content.replaceChildren(
    ...(hasSasl ? [] : [el("div", { class: "notice warn" },
      el("p", null, "Password authentication is disabled: no listener uses SASL."),
      el("p", null, prose("To enable it, start the broker with `OTTLA_USERS=alice:secret`, or add a `SASL_SSL` listener and set `sasl.enabled.mechanisms=SCRAM-SHA-512`.")))]),
    list,
    el("h2", null, "Create a user or change a password"),
    form("Save", save, nameLabel, passwordLabel, el("button", { type: "button", onclick: generate }, "Generate password")),
  );
}

/** @type {import("./app.js").Page} */
async function showQuotas(content, signal) {
  const list = el("div");
  const [userLabel, user] = field("User", { placeholder: "Any" });
  const [clientLabel, client] = field("Client ID", { placeholder: "Any" });
  const limits = Object.entries(LIMITS).map(([key, title]) => /** @type {const} */ ([key, ...field(title, { type: "number", min: 0, step: "any", placeholder: "Unlimited" })]));

  async function load() {
    const { quotas } = await get("quotas", signal);
    const rows = quotas.slice(0, MAX_ROWS).map((/** @type {any} */ { entity, limits }) => [
      Object.entries(entity).map(([kind, name]) => (name === null ? `default ${kind}` : `${kind} ${name}`)).join(", "),
      Object.entries(limits).map(([key, limit]) => el("div", null, `${key}: ${count(/** @type {number} */ (limit))}`)),
      deleteButton("this quota", async () => {
        await mutate("PUT", "quotas", { entity, limits: Object.fromEntries(Object.keys(limits).map((key) => [key, null])) });
        await load();
      }),
    ]);
    list.replaceChildren(
      quotas.length ? table(["Entity", "Limits", "Actions"], rows) : el("p", { class: "empty" }, "No quotas are defined."),
      overflowNote(quotas.length, "ottla quota list"),
    );
  }

  async function save() {
    const given = limits.filter(([, , input]) => input.value).map(([key, , input]) => [key, Number(input.value)]);
    if (!given.length) throw new Error("Enter at least one limit.");
    const entity = { ...((user.value || !client.value) && { user: user.value || null }), ...(client.value && { "client-id": client.value }) };
    await mutate("PUT", "quotas", { entity, limits: Object.fromEntries(given) });
    await load();
    return el("span", { class: "good" }, "The quota was saved.");
  }

  await load();
  content.replaceChildren(list, el("h2", null, "Set a quota"), form("Save", save, userLabel, clientLabel, ...limits.map(([, label]) => label)));
}
