// Producing a record: a new one, or an edited copy of an existing one.

import { encode, get, mutate } from "./api.js";
import { count, el } from "./dom.js";
import { attempt } from "./forms.js";
import { payloadField } from "./payload_field.js";
import { openDialog } from "./sheet.js";

/** @param {string} topic */
export function produceButton(topic) {
  return dialogButton("Produce record", "Produce record", async () => {
    const form = produceForm(topic, false);
    const schemas = await get(`topics/${encode(topic)}/schemas`).catch((error) => {
      form.element.prepend(el("p", { class: "notice warn" }, `Cannot look up the topic's schemas: ${error.message}`));
      return {};
    });
    for (const name of /** @type {const} */ (["key", "value"])) {
      const schema = schemas[name];
      if (schema) form[name].useSchema(schema.id, `${schema.subject} v${schema.version} (${schema.type})`);
    }
    return form.element;
  });
}

/** @typedef {{topic: string, partition: string, record: any, bytes: any}} Resendable */

/**
 * @param {string} label
 * @param {() => Promise<Resendable>} load
 */
export function resendButton(label, load) {
  return dialogButton(label, "Edit and resend", async () => {
    const { topic, partition, record, bytes } = await load();
    const form = produceForm(topic, true);
    form.key.fill(record.key, bytes.key);
    form.value.fill(record.value, bytes.value);
    record.headers.forEach((/** @type {any} */ header, /** @type {number} */ index) => form.addHeader(header.name).fill(header.value, bytes.headers[index].value));
    form.partition.value = partition;
    return form.element;
  });
}

/**
 * @param {string} label
 * @param {string} title
 * @param {() => Promise<HTMLElement>} build
 */
function dialogButton(label, title, build) {
  return el("button", { type: "button", onclick: async () => {
    const content = el("div", null, el("p", { class: "quiet" }, "Loading …"));
    openDialog(title, content);
    await attempt(content, build);
    content.querySelector("input")?.focus();
  } }, label);
}

/**
 * @param {string} source the topic that the form starts with
 * @param {boolean} isResend
 */
function produceForm(source, isResend) {
  // A partition of one topic means nothing in another.
  const topic = /** @type {HTMLInputElement} */ (el("input", { value: source, list: "topics", required: true, autocomplete: "off", oninput: () => { partition.value = ""; } }));
  const partition = /** @type {HTMLInputElement} */ (el("input", { type: "number", min: 0, placeholder: "By key hash, or 0" }));
  const key = payloadField("Key", { rows: 1, hasSchemas: true, isEmptyNull: true });
  const value = payloadField("Value", { rows: 6, hasSchemas: true });
  /** @type {Set<() => Promise<object>>} */
  const headers = new Set();
  const headerRows = el("div", { class: "whole" });
  const result = el("p", { role: "status" });
  const submit = /** @type {HTMLButtonElement} */ (el("button", null, "Produce"));

  /** @param {string} initialName */
  function addHeader(initialName) {
    const name = /** @type {HTMLInputElement} */ (el("input", { autocomplete: "off", value: initialName }));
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
    const row = el("div", { class: "actions" }, el("label", null, "Header name", name), field.elements, el("button", { type: "button", onclick: remove }, "Remove"));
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
    const written = await mutate("POST", `topics/${encode(target)}/messages`, body);
    return el("span", null, `Produced to ${target}, partition ${written.partition}, offset ${count(written.offset)}. `,
      el("a", { href: `#/topics/${encode(target)}/records/${written.partition}/${written.offset}` }, "View record"));
  }

  async function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    submit.disabled = true;
    await attempt(result, produce);
    submit.disabled = false;
    result.scrollIntoView({ block: "nearest" });
  }

  const element = el("div", null,
    el("form", { onsubmit, class: "produce" },
      el("div", { class: "actions whole" }, isResend && el("label", { class: "wide" }, "Topic", topic), el("label", null, "Partition", partition)),
      el("div", { class: "actions whole" }, key.elements), el("div", { class: "actions whole tall" }, value.elements), headerRows,
      el("button", { type: "button", onclick: () => addHeader("") }, "Add header"), submit),
    result,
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
  const list = el("datalist", { id });
  names().then((all) => all.forEach((value) => list.append(el("option", { value }))), () => {});
  return list;
}
