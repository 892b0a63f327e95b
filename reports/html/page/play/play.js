// The page of `trial play`: a scenario's settings beside the report of its trial. The server keeps no state for it.

/** @type {Choice[]} */
const choices = JSON.parse(document.getElementById("data")?.textContent ?? "");

/** The runs so far, with the one that is shown last. @type {(Run & { name: string, lesson: string })[]} */
const runs = [];
/** Counts the questions, so that a late answer is ignored. */
let asked = 0;

const statusLine = html("div", { class: "progress", role: "status" });
const problem = html("pre", { class: "problem", role: "alert", hidden: "" });
const textProblem = html("pre", { class: "problem", role: "alert", hidden: "" });
const editor = html("textarea", { "aria-label": "Scenario", spellcheck: "false", wrap: "off", rows: 18 });
const editorFold = html(
  "details",
  { id: "text" },
  html("summary", {}, "The scenario's text"),
  editor,
  textProblem,
  html(
    "div",
    { class: "chips" },
    button("Run this text", () => change(null), { title: "Ctrl + Enter" }),
    button("Save this text", () => save("scenario.toml", editor.value)),
  ),
);
const [lesson, results, seeds, faults, settings, file] = [
  "lesson",
  "results",
  "seeds",
  "faults",
  "settings",
  "file",
].map((id) => html("div", { id }));
const reports = html("div", { class: "frames" });
const undoButton = button("Undo", undo);
const chooser = html(
  "select",
  { "aria-label": "Scenario of the tour" },
  choices.map(({ name }) => html("option", {}, name)),
);

/** The text outlives a reload, and the page itself outlives the server. */
function remember() {
  try {
    sessionStorage.setItem(
      location.pathname,
      JSON.stringify({ name: chooser.value, text: editor.value, seed: runs.at(-1)?.seed }),
    );
  } catch {
    // A browser may forbid storage, and the editor still has the text.
  }
}

/** @returns {Partial<Choice>} */
function recall() {
  try {
    return JSON.parse(sessionStorage.getItem(location.pathname) ?? "{}");
  } catch {
    return {};
  }
}

/** @param {string} name @param {string} text */
function save(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/toml" }));
  html("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * The server's answer, unless it refuses, or a newer question has replaced this one.
 * @param {string} route
 * @param {{ name: string, text: string, seed: string, change?: object | null }} question
 */
async function ask(route, question) {
  const number = ++asked;
  statusLine.textContent = "Running…";
  problem.hidden = textProblem.hidden = true;
  let answer;
  try {
    const response = await fetch(route, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(question),
    });
    answer = await response.json();
  } catch {
    answer = {
      error: "The server does not answer. Your text is below: save it, and open it with `trial play FILE`.",
      line: null,
    };
    editorFold.open = true;
  }
  if (number !== asked) return null;
  if (!answer.error) return answer;
  showProblem(answer.error, question.text === editor.value ? answer.line : null);
  return null;
}

/** @param {string} text @param {number | null} line Of the editor's text. */
function showProblem(text, line) {
  const place = line ? textProblem : problem;
  statusLine.textContent = "";
  place.textContent = text;
  place.hidden = false;
  const last = runs.at(-1);
  if (last) drawSettings(last);
  if (!line) return;
  const lines = editor.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, 0);
  editorFold.open = true;
  editor.focus();
  editor.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
  editor.scrollTop = ((line - 3) * editor.scrollHeight) / lines.length;
  textProblem.scrollIntoView({ block: "nearest" });
}

/**
 * Runs a text, and shows its trial.
 * @param {Choice} choice
 * @param {{ change?: object | null, fragment?: string, kept?: number }} options `kept` is how many earlier runs stay.
 */
async function run(
  { name, lesson, text, seed },
  { change = null, fragment = cursorFragment(), kept = runs.length } = {},
) {
  const typed = editor.value;
  /** @type {Run | null} */
  const answer = await ask("run", { name, text, seed, change });
  if (!answer) return;
  const now = { ...answer, name, lesson };
  runs.splice(kept, Infinity, now);
  // What was typed while the trial ran stays.
  if (editor.value === typed) editor.value = now.text;
  chooser.value = name;
  remember();
  draw(now, runs.at(-2)?.name === name ? runs.at(-2) : undefined);
  showReport(now.report, fragment);
}

/** Applies a change to the editor's text. @param {object | null} change @param {string | undefined} fragment */
function change(change, fragment = undefined) {
  return run({ name: chooser.value, lesson: "", text: editor.value, seed: currentSeed() }, { change, fragment });
}

function currentSeed() {
  return runs.at(-1)?.seed ?? choices[chooser.selectedIndex].seed;
}

/** @param {string} seed */
function showSeed(seed) {
  return run({ name: chooser.value, lesson: runs.at(-1)?.lesson ?? "", text: editor.value, seed });
}

function undo() {
  const previous = runs.at(-2);
  if (previous) run(previous, { kept: runs.length - 2 });
}

async function trySeeds() {
  if (isEdited()) await change(null);
  if (isEdited()) return;
  const answer = await ask("seeds", { name: chooser.value, text: editor.value, seed: currentSeed() });
  if (!answer) return;
  statusLine.textContent = "";
  seeds.dataset.text = editor.value;
  fill(seeds, seedTable(answer.trials, showSeed));
}

/** Where the reader is in the report, which the next one opens at too. */
function cursorFragment() {
  const fields = new URLSearchParams(reports.querySelector("iframe")?.contentWindow?.location.hash.slice(1));
  const kept = [...fields].filter(([key]) => ["cursor", "open", "theme", "speed", "skips"].includes(key));
  return new URLSearchParams(kept).toString();
}

/** The new report replaces the old one only once it is drawn. @param {string} address @param {string} fragment */
function showReport(address, fragment) {
  const frame = html("iframe", { src: `${address}#${fragment}`, title: "Report of the trial", class: "loading" });
  reports.querySelector(".loading")?.remove();
  frame.addEventListener(
    "load",
    () => {
      reports.querySelector("iframe:not(.loading)")?.remove();
      frame.className = "";
      statusLine.textContent = "";
    },
    { once: true },
  );
  reports.append(frame);
}

/** @param {(typeof runs)[number]} now @param {Run | undefined} before */
function draw(now, before) {
  undoButton.disabled = runs.length < 2;
  fill(
    lesson,
    now.lesson && html("p", {}, now.lesson),
    now.notes.map((text) => html("p", { class: "caution" }, text)),
    now.differences.length > 0 &&
      html("pre", { class: "differences", "aria-label": "What changed in the text" }, now.differences.join("\n")),
  );
  fill(results, comparison(now, before));
  if (seeds.dataset.text !== now.text) fill(seeds);
  fill(
    faults,
    now.faults.length > 0 && html("h2", {}, "Faults"),
    now.faults.map(({ text, at, until }, index) =>
      html(
        "div",
        { class: "fault" },
        html("span", {}, `${formatNumber(at)} s${until === null ? "" : ` to ${formatNumber(until)} s`}: ${text}`),
        button("×", () => change({ kind: "remove-fault", index }), { "aria-label": `Remove: ${text}` }),
      ),
    ),
  );
  drawSettings(now);
}

/** @param {Run} now */
function drawSettings(now) {
  const focused = document.activeElement?.getAttribute("aria-label");
  const owners = [...new Set(now.controls.map((control) => control.owner))];
  /** @param {string} owner */
  const fields = (owner) => now.controls.filter((control) => control.owner === owner).map(field);
  fill(
    settings,
    html("h2", {}, "Settings"),
    note("A changed setting applies from the start of the trial."),
    owners
      .filter((owner) => owner !== "forbid")
      .map((owner) => html("fieldset", {}, html("legend", {}, owner), fields(owner))),
  );
  fill(
    file,
    html("h2", {}, "Keep it as a test"),
    html("fieldset", {}, html("legend", {}, "fail if a record is"), fields("forbid")),
    html(
      "div",
      { class: "chips" },
      button("Download the scenario", () => download(now), { class: "primary" }),
    ),
    command(now.command),
    note("It gives the digest ", html("code", { id: "digest" }, now.digest), "."),
  );
  for (const element of document.querySelectorAll("fieldset [aria-label]")) {
    if (element instanceof HTMLElement && element.getAttribute("aria-label") === focused)
      element.focus({ preventScroll: true });
  }
}

/** The file must be the one whose results are shown. @param {Run} now */
function download(now) {
  if (isEdited()) showProblem("The text has changed since the last run. Run it, and then download it.", null);
  else save(now.file.name, now.file.text);
}

/** A text area turns each line ending into a newline. */
function isEdited() {
  return editor.value !== runs.at(-1)?.text.replace(/\r\n?/g, "\n");
}

/** @param {Control} control */
function field({ owner, label, value, values }) {
  const attributes = { "aria-label": `${owner}: ${label}` };
  const isSwitch = values.join() === "false,true";
  const input = isSwitch
    ? html("input", { type: "checkbox", checked: value === "true" ? "" : undefined, ...attributes })
    : html(
        "select",
        attributes,
        values.map((one) => html("option", { selected: one === value ? "" : undefined }, one)),
      );
  input.addEventListener("change", () =>
    change({
      kind: "set",
      owner,
      label,
      value: input instanceof HTMLInputElement ? String(input.checked) : input.value,
    }),
  );
  return html("label", {}, html("span", {}, label), input);
}

function main() {
  const side = html(
    "aside",
    {},
    html(
      "div",
      { class: "top" },
      html("div", { class: "heading" }, html("h1", {}, "What if…"), statusLine),
      choices.length > 1 ? chooser : note(choices[0].name),
      html(
        "div",
        { class: "chips" },
        undoButton,
        button("Another seed", () => showSeed(String(BigInt(currentSeed()) + 1n))),
        button("Try 20 seeds", trySeeds),
      ),
      problem,
    ),
    lesson,
    results,
    seeds,
    faults,
    settings,
    editorFold,
    file,
  );
  document.body.append(side, reports);
  undoButton.disabled = true;
  chooser.addEventListener("change", () => run(choices[chooser.selectedIndex], { fragment: "playing=true" }));
  editor.addEventListener("input", () => {
    statusLine.textContent = isEdited() ? "Edited, not run" : "";
    remember();
  });
  editor.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) change(null);
  });
  addEventListener("message", ({ origin, source, data }) => {
    if (origin !== location.origin || source !== reports.querySelector("iframe")?.contentWindow) return;
    const fields = new URLSearchParams(cursorFragment());
    fields.set("cursor", String(Math.max(0, data.at - 1)));
    change(data, `${fields}&playing=true`);
  });
  const stored = recall();
  const first = choices.find(({ name }) => name === stored.name) ?? choices[0];
  const text = stored.text ?? first.text;
  chooser.value = first.name;
  editor.value = text;
  run(
    { ...first, text, seed: stored.seed ?? first.seed, lesson: text === first.text ? first.lesson : "" },
    { fragment: "playing=true" },
  );
}

main();
