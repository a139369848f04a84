// Live updates. An element with an id and data-refresh="SECONDS" is reloaded from data-src, or from the
// page's URL, until the server omits the attribute.

const REQUEST_TIMEOUT_MS = 15000;
const toggle = document.getElementById("live-updates");
const staleRegions = new Set();

// Updates node in place, which preserves focus, scroll positions and expanded <details>.
function patch(node, next) {
  if (node.isEqualNode(next)) return;
  if (node.nodeType !== Node.ELEMENT_NODE || node.nodeName !== next.nodeName || node.id !== next.id) {
    node.replaceWith(next);
    return;
  }
  if (node.nodeName === "DETAILS") next.open = node.open;
  for (const name of node.getAttributeNames()) {
    if (!next.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  const before = [...node.childNodes];
  const after = [...next.childNodes];
  after.forEach((child, i) => (before[i] ? patch(before[i], child) : node.append(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

async function reload(region) {
  const response = await fetch(region.dataset.src ?? location.href, {
    headers: { Accept: "text/html" },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const next = page.getElementById(region.id);
  if (!next) throw new Error(`no #${region.id} in the response (HTTP ${response.status})`);
  document.dispatchEvent(new CustomEvent("beforerefresh", { detail: next }));
  patch(region, next);
}

async function keepFresh(region) {
  toggle.parentElement.hidden = false;
  while (region.isConnected && region.dataset.refresh) {
    await new Promise((resolve) => setTimeout(resolve, region.dataset.refresh * 1000));
    if (document.hidden || !toggle.checked) continue;
    try {
      await reload(region);
      staleRegions.delete(region);
    } catch {
      staleRegions.add(region);
    }
    document.getElementById("stale").hidden = staleRegions.size === 0;
  }
  toggle.parentElement.hidden = !document.querySelector("[data-refresh]");
}

document.querySelectorAll("[data-refresh]").forEach(keepFresh);
