// Builds elements. Strings become text nodes or attribute values and are never parsed as markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | undefined>} Attributes */

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
function build(element, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== undefined) element.setAttribute(key, String(value));
  }
  return fill(element, ...children);
}

/**
 * Replaces the children of an element.
 * @template {Element} E
 * @param {E} element
 * @param {(Child | Child[])[]} children
 */
function fill(element, ...children) {
  element.replaceChildren();
  for (const child of children.flat()) {
    if (child) element.append(child);
  }
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
function html(tag, attributes = {}, ...children) {
  return build(document.createElement(tag), attributes, children);
}

/**
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
function svg(tag, attributes = {}, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * @param {Child | Child[]} label
 * @param {() => void} action
 * @param {Attributes} attributes
 */
function button(label, action, attributes = {}) {
  const element = html("button", { type: "button", ...attributes }, label);
  element.addEventListener("click", action);
  return element;
}

/** @param {string} text @param {string} tone */
function badge(text, tone = text) {
  return html("span", { class: `badge ${tone}` }, text);
}

/** @param {(Child | Child[])[]} children */
function note(...children) {
  return html("p", { class: "note" }, ...children);
}

/** @param {string[]} headings @param {(Child | Child[])[][]} rows */
function table(headings, rows) {
  const head = html(
    "tr",
    {},
    headings.map((text) => html("th", { scope: "col" }, text)),
  );
  const body = rows.map((cells) =>
    html(
      "tr",
      {},
      cells.map((cell) => html("td", {}, cell)),
    ),
  );
  return html("div", { class: "scrolls" }, html("table", {}, html("thead", {}, head), html("tbody", {}, body)));
}

/**
 * One of the views.
 * @param {string} id
 * @param {string} title
 * @param {Child[]} tools What stands beside the title.
 * @param {(Child | Child[])[]} children
 */
function section(id, title, tools, ...children) {
  const heading = html("div", { class: "heading" }, html("h2", {}, title), tools);
  return html("section", { id, "aria-label": title }, heading, ...children);
}

/** A shell command, with a button that copies it. @param {string} text */
function command(text) {
  const code = html("code", {}, text);
  const copy = button("Copy", async () => {
    getSelection()?.selectAllChildren(code);
    try {
      await navigator.clipboard.writeText(text);
      copy.textContent = "Copied";
    } catch {
      // Browsers deny the clipboard to pages that are served over plain HTTP.
      copy.textContent = "Selected";
    }
  });
  copy.addEventListener("blur", () => (copy.textContent = "Copy"));
  return html("div", { class: "command" }, code, copy);
}

/**
 * Calls `draw` when the element is laid out, and when its width changes.
 * @param {Element} element
 * @param {() => void} draw
 */
function onWidth(element, draw) {
  let width = 0;
  new ResizeObserver(() => {
    if (element.clientWidth === width) return;
    width = element.clientWidth;
    // Drawing changes heights, which an observer's callback must not do.
    requestAnimationFrame(draw);
  }).observe(element);
}

const tooltip = html("div", { class: "tooltip", role: "tooltip", hidden: "" });

/** @type {WeakMap<EventTarget, (event: PointerEvent) => (Child | Child[])[]>} */
const tips = new WeakMap();

/**
 * Gives an element a tooltip. The tooltips of nested elements are shown together.
 * @template {Element} E
 * @param {E} element
 * @param {(event: PointerEvent) => (Child | Child[])[]} lines
 */
function withTip(element, lines) {
  tips.set(element, lines);
  return element;
}

/** @param {PointerEvent} event */
function showTip(event) {
  const lines = event.buttons
    ? []
    : event
        .composedPath()
        .flatMap((target) => tips.get(target)?.(event) ?? [])
        .filter(Boolean);
  tooltip.hidden = lines.length === 0;
  if (tooltip.hidden) return;
  fill(
    tooltip,
    lines.map((line) => html("div", {}, line)),
  );
  const { clientWidth, clientHeight } = document.documentElement;
  /** @param {number} at @param {number} size @param {number} room */
  const beside = (at, size, room) => Math.max(4, at + 16 + size < room ? at + 14 : at - 14 - size);
  const left = beside(event.clientX, tooltip.offsetWidth, clientWidth);
  tooltip.style.translate = `${left}px ${beside(event.clientY, tooltip.offsetHeight, clientHeight)}px`;
}
