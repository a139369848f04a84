// Copies the headings of wide tables to their cells, so that a narrow window can show each row as a list.
// Without JavaScript such tables scroll sideways.
function labelCells(root) {
  for (const table of root.querySelectorAll("table:has(thead th:nth-child(4), td.event)")) {
    const headings = table.tHead.rows[0].cells;
    table.classList.add("stacked");
    for (const cell of table.querySelectorAll("td")) cell.dataset.label = headings[cell.cellIndex].textContent;
  }
}

labelCells(document);
document.addEventListener("beforerefresh", (event) => labelCells(event.detail));
