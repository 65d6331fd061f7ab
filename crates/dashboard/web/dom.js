// Makes elements, and brings those on the page up to date. Text is only ever set as text, so no record can add elements.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | null | undefined | (() => unknown)>} Attributes */

const SVG = ["svg", "polyline"];

/** @param {string} id */
export const byId = id => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
export const field = id => /** @type {HTMLInputElement} */ (byId(id));

/**
 * The content security policy allows a style only through the element's property.
 * @param {HTMLElement | SVGElement} element
 * @param {string} attribute
 * @param {string} value
 */
function set(element, attribute, value) {
  if (attribute === "style") element.style.cssText = value;
  else element.setAttribute(attribute, value);
}

/**
 * The one attribute that may be a function is `onclick`. `data-key` tells `update` which old element a new one stands for.
 * @param {string} name
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
export function make(name, attributes, ...children) {
  const element = SVG.includes(name)
    ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.onclick = value;
    else if (value != null) set(element, attribute, String(value));
  }
  for (const child of children.flat()) {
    if (child != null && child !== false) element.append(child instanceof Node ? child : String(child));
  }
  return element;
}

/**
 * Changes only what differs, so that the focus, a selection and a click that has begun survive a refresh.
 * @param {Element} parent
 * @param {(Child | Child[])[]} children
 */
export const update = (parent, ...children) => merge(parent, make("div", {}, ...children));

/** @param {unknown} node */
const isElement = node => node instanceof HTMLElement || node instanceof SVGElement;

/** @param {Element} parent */
function keyed(parent) {
  let place = 0;
  return new Map([...parent.childNodes].map(node => {
    const key = node instanceof HTMLElement ? node.dataset.key : undefined;
    return [key === undefined ? `${node.nodeName} ${place++}` : `${node.nodeName}=${key}`, node];
  }));
}

/**
 * @param {Element} parent
 * @param {Element} model
 */
function merge(parent, model) {
  const olds = keyed(parent), news = keyed(model);
  // An element that is moved loses the focus. So the others go first, and new ones are put around those that stay.
  for (const [key, old] of olds) if (!news.has(key)) old.remove();
  let next = parent.firstChild;
  for (const [key, node] of news) {
    const old = olds.get(key);
    if (isElement(old) && isElement(node)) {
      for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) set(old, name, value);
      old.onclick = node.onclick;
      merge(old, node);
    } else if (old && old.nodeValue !== node.nodeValue) {
      old.nodeValue = node.nodeValue;
    }
    if (old && old === next) next = old.nextSibling;
    else parent.insertBefore(old ?? node, next);
  }
}

/** @param {Element} element */
export function hasSelection(element) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && selection.containsNode(element, true);
}

/** @param {Child[]} children */
export const soft = (...children) => make("span", { class: "soft" }, children);
/** @param {string} text */
export const empty = text => make("p", { class: "empty" }, text);
/**
 * @param {string} text
 * @param {"" | "good" | "warn" | "bad"} kind
 */
export const tag = (text, kind = "") => make("span", { class: `tag ${kind}` }, text);

/**
 * @param {string} href
 * @param {boolean} isCurrent
 * @param {Child[]} children
 */
export const link = (href, isCurrent, ...children) =>
  make("a", { href, "data-key": href, "aria-current": isCurrent ? "page" : null }, children);

/**
 * Makes a dialog send its form. It stays open and says why if `send` fails. A request that was sent cannot be taken
 * back, so the dialog cannot be cancelled until its response has come.
 * @param {string} id
 * @param {() => Promise<void>} send
 * @returns {() => void} what opens it
 */
export function dialog(id, send) {
  const box = /** @type {HTMLDialogElement} */ (byId(id));
  const part = (/** @type {string} */ selector) => /** @type {HTMLButtonElement} */ (box.querySelector(selector));
  const alert = part("[role=alert]"), cancel = part(".end [type=button]"), submit = part("[type=submit]");

  /** @param {boolean} isBusy */
  const setBusy = isBusy => {
    submit.ariaBusy = isBusy ? "true" : null;
    cancel.disabled = isBusy;
    box.setAttribute("closedby", isBusy ? "none" : "closerequest");
    update(alert, isBusy && soft("Waiting for the cluster…"));
  };
  cancel.addEventListener("click", () => box.close());
  box.addEventListener("cancel", event => cancel.disabled && event.preventDefault());

  box.addEventListener("submit", async event => {
    event.preventDefault();
    if (submit.ariaBusy) return;
    setBusy(true);
    const failure = await send().then(() => null, error => error);
    setBusy(false);
    if (failure) update(alert, failure.message);
    else box.close();
  });
  return () => {
    update(alert);
    box.showModal();
  };
}

let remove = async () => {};
const openDeletion = dialog("delete-dialog", () => remove());

/**
 * Asks for confirmation, and then calls `send`.
 * @param {string} what
 * @param {string} consequence
 * @param {() => Promise<void>} send
 */
export function confirmDeletion(what, consequence, send) {
  remove = send;
  update(byId("delete-title"), `Delete ${what}?`);
  update(byId("delete-text"), consequence);
  openDeletion();
}
