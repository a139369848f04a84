// Keyboard shortcuts, menus and copy buttons. Every page works without them.

const find = (selector) => document.querySelector(selector);

// The answer to a form takes the address of the form's page, so that Back and Reload do not submit it again.
// An item's address gains the list that led to it.
const { address } = find("main").dataset;
if (address) addEventListener("load", () => history.replaceState(null, "", address));

// Changing the language or theme loads the page again, so what the user has typed is carried over.
const fields = [...document.querySelectorAll('main input[name]:not([type="hidden"], [type="password"], [type="checkbox"]), main select')];
const typed = JSON.parse(sessionStorage.getItem("postrider_typed"));
sessionStorage.removeItem("postrider_typed");
if (typed?.path === new URL(address ?? "", location).pathname) {
  for (const field of fields) field.value = typed.values[field.name] ?? field.value;
}
for (const link of document.querySelectorAll('header a[href*="/preferences?"]')) {
  link.addEventListener("click", () => {
    const values = Object.fromEntries(fields.map(({ name, value }) => [name, value]));
    sessionStorage.setItem("postrider_typed", JSON.stringify({ path: location.pathname, values }));
  });
}

async function copyCommand(button) {
  const code = button.parentElement.querySelector("code");
  getSelection().selectAllChildren(code);
  // The clipboard API is missing on plain HTTP, except on localhost.
  if (navigator.clipboard) await navigator.clipboard.writeText(code.textContent);
  else if (!document.execCommand("copy")) return;
  const label = (button.dataset.label ??= button.textContent);
  button.textContent = button.dataset.copy;
  setTimeout(() => (button.textContent = label), 1500);
}

document.addEventListener("click", ({ target }) => {
  for (const menu of document.querySelectorAll(".menu[open]")) menu.open = menu.contains(target);
  if (target.matches("[data-copy]")) copyCommand(target);
});

function moveRowFocus(step) {
  const rows = [...document.querySelectorAll("main tbody tr:has(a)")].filter((row) => row.checkVisibility());
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(current + step, 0)]?.querySelector("a").focus();
}

const selection = find("#selection");
if (selection) {
  const all = find("#select-all");
  const rows = [...document.querySelectorAll('input[form="selection"]')];
  const update = ({ target }) => {
    if (target === all) for (const row of rows) row.checked = all.checked;
    const count = rows.filter((row) => row.checked).length;
    all.checked = count > 0 && count === rows.length;
    all.indeterminate = count > 0 && !all.checked;
    for (const button of selection.querySelectorAll("button")) button.disabled = count === 0;
  };
  all.parentElement.hidden = false;
  document.addEventListener("change", update);
  addEventListener("pageshow", update);
}

const shortcuts = {
  "/": () => find("#search input")?.focus(),
  "?": () => find("#shortcuts").togglePopover(),
  j: () => moveRowFocus(1),
  k: () => moveRowFocus(-1),
  n: () => find('a[rel="next"]')?.click(),
};
for (const link of document.querySelectorAll("[data-shortcut]")) {
  shortcuts[`g ${link.dataset.shortcut}`] = () => link.click();
}

const enabled = find("#shortcuts-enabled");
let previousKey = "";

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
  const typing = event.target.matches('input:not([type="checkbox"]), select, textarea');
  if (event.key === "Escape") {
    if (typing) event.target.blur();
    const summary = find(".menu[open] summary");
    summary?.focus();
    summary?.click();
  }
  if (typing || !enabled?.checked) return;
  const action = shortcuts[`${previousKey} ${event.key}`] ?? shortcuts[event.key];
  previousKey = event.key;
  if (action) {
    event.preventDefault();
    action();
  }
});

// Single-key shortcuts interfere with speech input, so they can be turned off.
if (enabled) {
  enabled.checked = localStorage.getItem("postrider_shortcuts") !== "false";
  enabled.addEventListener("change", () => localStorage.setItem("postrider_shortcuts", enabled.checked));
}
