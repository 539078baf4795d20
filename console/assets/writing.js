// Producing a record: a new one, or an edited copy of an existing one.

import { change, encoded, get } from "./api.js";
import { count, make } from "./dom.js";
import { attempt } from "./forms.js";
import { payloadField } from "./payload_field.js";
import { openSheet } from "./sheet.js";

/** @param {string} topic */
export function produceButton(topic) {
  return dialogButton("Produce record", "Produce record", async () => {
    const form = produceForm(topic, false);
    const schemas = await get(`topics/${encoded(topic)}/schemas`).catch((error) => {
      form.element.prepend(make("p", { class: "notice warn" }, `Cannot look up the topic's schemas: ${error.message}`));
      return {};
    });
    for (const name of /** @type {const} */ (["key", "value"])) {
      const found = schemas[name];
      if (found) form[name].useSchema(found.id, `${found.subject} v${found.version} (${found.type})`);
    }
    return form.element;
  });
}

/**
 * @param {string} label
 * @param {string} topic
 * @param {import("./record.js").Loader} load
 */
export function resendButton(label, topic, load) {
  return dialogButton(label, "Edit and resend", async () => {
    const [record, bytes] = [await load(), await load("hex")];
    const form = produceForm(topic, true);
    form.key.fill(record.key, bytes.key);
    form.value.fill(record.value, bytes.value);
    record.headers.forEach((/** @type {any} */ header, /** @type {number} */ index) => form.addHeader(header.name).fill(header.value, bytes.headers[index].value));
    form.partition.value = record.partition;
    return form.element;
  });
}

/**
 * @param {string} label
 * @param {string} title
 * @param {() => Promise<HTMLElement>} build
 */
function dialogButton(label, title, build) {
  return make("button", { type: "button", onclick: async () => {
    const place = make("div", null, make("p", { class: "quiet" }, "Loading …"));
    openSheet(title, place);
    await attempt(place, build);
    place.querySelector("input")?.focus();
  } }, label);
}

/**
 * @param {string} source the topic whose page is open
 * @param {boolean} isResend
 */
function produceForm(source, isResend) {
  // A partition of one topic means nothing in another.
  const topic = /** @type {HTMLInputElement} */ (make("input", { value: source, list: "topics", required: true, autocomplete: "off", oninput: () => { partition.value = ""; } }));
  const partition = /** @type {HTMLInputElement} */ (make("input", { type: "number", min: 0, placeholder: "By key hash, or 0" }));
  const key = payloadField("Key", { rows: 1, hasSchemas: true, isEmptyNull: true });
  const value = payloadField("Value", { rows: 6, hasSchemas: true });
  /** @type {Set<() => Promise<object>>} */
  const headers = new Set();
  const headerRows = make("div", { class: "whole" });
  const outcome = make("p", { role: "status" });
  const submit = /** @type {HTMLButtonElement} */ (make("button", null, "Produce"));

  /** @param {string} initialName */
  function addHeader(initialName) {
    const name = /** @type {HTMLInputElement} */ (make("input", { autocomplete: "off", value: initialName }));
    // An input drops line breaks.
    const unedited = name.value;
    const field = payloadField("Header value", { rows: 1 });
    const read = async () => {
      const { text, encoding } = await field.read();
      return { name: name.value === unedited ? initialName : name.value, value: text, encoding };
    };
    const remove = () => {
      headers.delete(read);
      row.remove();
    };
    const row = make("div", { class: "actions" }, make("label", null, "Header name", name), field.elements, make("button", { type: "button", onclick: remove }, "Remove"));
    headers.add(read);
    headerRows.append(row);
    return field;
  }

  async function produce() {
    /** @type {Record<string, unknown>} */
    const body = { partition: partition.value ? Number(partition.value) : null, headers: await Promise.all([...headers].map((read) => read())) };
    for (const [name, field] of Object.entries({ key, value })) {
      const { text, encoding, schema, indexes } = await field.read();
      Object.assign(body, { [name]: text, [`${name}_encoding`]: encoding, [`${name}_schema`]: schema, [`${name}_message_indexes`]: indexes });
    }
    const target = topic.value;
    const written = await change("POST", `topics/${encoded(target)}/messages`, body);
    return make("span", null, `Produced to ${target}, partition ${written.partition}, offset ${count(written.offset)}. `,
      make("a", { href: `#/topics/${encoded(target)}/records/${written.partition}/${written.offset}` }, "View record"));
  }

  async function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    submit.disabled = true;
    await attempt(outcome, produce);
    submit.disabled = false;
    outcome.scrollIntoView({ block: "nearest" });
  }

  const element = make("div", null,
    make("form", { onsubmit, class: "produce" },
      make("div", { class: "actions whole" }, isResend && make("label", { class: "wide" }, "Topic", topic), make("label", null, "Partition", partition)),
      make("div", { class: "actions whole" }, key.elements), make("div", { class: "actions whole tall" }, value.elements), headerRows,
      make("button", { type: "button", onclick: () => addHeader("") }, "Add header"), submit),
    outcome,
    suggestions("subjects", () => get("schemas/subjects")),
    isResend && suggestions("topics", async () => (await get("topics")).topics.map((/** @type {any} */ one) => one.name)));
  return { element, key, value, partition, addHeader };
}

/**
 * A datalist that is filled in the background. The form works without it.
 * @param {string} id
 * @param {() => Promise<string[]>} names
 */
function suggestions(id, names) {
  const list = make("datalist", { id });
  names().then((all) => all.forEach((value) => list.append(make("option", { value }))), () => {});
  return list;
}
