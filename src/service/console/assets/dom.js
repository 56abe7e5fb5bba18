// Builds and updates elements. Nothing here parses HTML, so data cannot become markup.

/**
 * Creates an HTML element. An attribute whose value is a function sets that event handler.
 *
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {Content[]} content
 */
export function h(tag, attributes = {}, ...content) {
  return build(document.createElement(tag), attributes, content);
}

/**
 * Creates an SVG element.
 *
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {Content[]} content
 */
export function svg(tag, attributes, ...content) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);
}

/**
 * Replaces the children of an element.
 *
 * @param {Element} parent
 * @param {Content[]} content
 */
export function fill(parent, ...content) {
  parent.replaceChildren(...toNodes(content));
}

/**
 * Like `fill`, but reuses the existing nodes, so that a live update keeps the keyboard focus and
 * the text selection. Of the event handlers, it carries over only `onclick`.
 *
 * @param {Element} parent
 * @param {Content[]} content
 */
export function patch(parent, ...content) {
  const nodes = toNodes(content);
  const existing = [...parent.childNodes];
  existing.slice(nodes.length).forEach((node) => node.remove());
  parent.append(...nodes.slice(existing.length));
  existing.slice(0, nodes.length).forEach((node, index) => patchNode(node, nodes[index]));
}

/**
 * @param {ChildNode} node
 * @param {Node} wanted
 */
function patchNode(node, wanted) {
  if (!(node instanceof Element && wanted instanceof Element) || node.tagName !== wanted.tagName) {
    if (!node.isEqualNode(wanted)) {
      node.replaceWith(wanted);
    }
    return;
  }

  for (const name of new Set([...node.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (value === null) {
      node.removeAttribute(name);
    } else if (value !== node.getAttribute(name)) {
      node.setAttribute(name, value);
    }
  }
  if (node instanceof HTMLElement && wanted instanceof HTMLElement) {
    node.onclick = wanted.onclick;
  }
  if (node instanceof HTMLInputElement && wanted instanceof HTMLInputElement) {
    node.checked = wanted.checked;
  }
  patch(node, [...wanted.childNodes]);
}

/**
 * @template {Element} Built
 * @param {Built} element
 * @param {Attributes} attributes
 * @param {Content} content
 */
function build(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      Reflect.set(element, name, value);
    } else if (value !== false && value !== undefined) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  fill(element, content);
  return element;
}

/**
 * @param {Content} content
 * @returns {Node[]}
 */
function toNodes(content) {
  if (Array.isArray(content)) {
    return content.flatMap(toNodes);
  }
  if (!content) {
    return [];
  }
  return [content instanceof Node ? content : document.createTextNode(content)];
}
