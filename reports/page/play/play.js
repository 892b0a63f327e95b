// The page of `trial play`: a scenario's settings beside the report of its trial. The server keeps no state for it.

/** @type {Choice[]} */
const choices = JSON.parse(document.getElementById("data")?.textContent ?? "");

/** The runs so far, with the one that is shown last. @type {(Run & { name: string, lesson: string })[]} */
const runs = [];
/** Counts the questions, so that a late answer is ignored. */
let asked = 0;

/** The milliseconds from a redraw until further seeds begin, in which the rest of the report is built. */
const SEEDS_DELAY = 400;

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
const [lesson, results, notes, seeds, faults, settings, differences, file] = [
  "lesson",
  "results",
  "notes",
  "seeds",
  "faults",
  "settings",
  "differences",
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
      JSON.stringify({ name: chooser.value, text: editor.value, seed: runs.at(-1)?.seed, history: currentHistory() }),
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

/** @param {string} route @param {object} question */
async function post(route, question) {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(route, { method: "POST", headers, body: JSON.stringify(question) });
  return { ...(await response.json()), status: response.status };
}

/**
 * The server's answer, unless it refuses, or a newer question has replaced this one.
 * @param {Omit<Choice, "lesson"> & { change: object | null }} question
 */
async function ask(question) {
  const number = ++asked;
  statusLine.textContent = "Running…";
  problem.hidden = textProblem.hidden = true;
  let answer;
  try {
    answer = await post("run", question);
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
  trySeeds(number);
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
  { name, lesson, text, seed, history },
  { change = null, fragment = cursorFragment(), kept = runs.length } = {},
) {
  const typed = editor.value;
  /** @type {Run | null} */
  const answer = await ask({ name, text, seed, history, change });
  if (!answer) return;
  const now = { ...answer, name, lesson };
  runs.splice(kept, Infinity, now);
  // What was typed while the trial ran stays.
  if (editor.value === typed) editor.value = now.text;
  chooser.value = name;
  remember();
  draw(now);
  showReport(now.report, fragment);
}

/** Applies a change to the editor's text. @param {object | null} change @param {string | undefined} fragment */
function change(change, fragment = undefined) {
  return run(
    { name: chooser.value, lesson: "", text: editor.value, seed: currentSeed(), history: currentHistory() },
    { change, fragment },
  );
}

/** A text that was edited by hand begins a new history. */
function currentHistory() {
  return isEdited() ? null : runs.at(-1)?.history;
}

function currentSeed() {
  return runs.at(-1)?.seed ?? choices[chooser.selectedIndex].seed;
}

/** @param {string} seed */
function showSeed(seed) {
  return run({
    name: chooser.value,
    lesson: runs.at(-1)?.lesson ?? "",
    text: editor.value,
    seed,
    history: currentHistory(),
  });
}

function undo() {
  const previous = runs.at(-2);
  if (previous) run(previous, { kept: runs.length - 2 });
}

/**
 * Runs the seeds that the shown scenario still lacks, a few at a time, until a question follows that of this number.
 * @param {number} number
 * @returns {Promise<void>}
 */
async function trySeeds(number) {
  const now = runs.at(-1);
  if (!now) return;
  const sample = sampleOf(now);
  await new Promise((done) => setTimeout(done, SEEDS_DELAY));
  while (number === asked && !sample.error && sample.trials.length < SEEDS) {
    const seed = String(BigInt(now.first_seed) + BigInt(sample.trials.length));
    // One core is left to the picture.
    const count = clamp(navigator.hardwareConcurrency - 1, 1, SEEDS - sample.trials.length);
    const answer = await post("seeds", { name: now.name, text: now.text, seed, count }).catch(() => null);
    if (number !== asked || !answer) return;
    // The server is busy for another window.
    if (answer.status === 409) return trySeeds(number);
    if (answer.error) sample.error = answer.error;
    else sample.trials.push(...answer.trials);
    drawResults(now);
  }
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
  const number = asked;
  reports.querySelector(".loading")?.remove();
  frame.addEventListener(
    "load",
    () => {
      reports.querySelector("iframe:not(.loading)")?.remove();
      frame.className = "";
      statusLine.textContent = "";
      trySeeds(number);
    },
    { once: true },
  );
  reports.append(frame);
}

/** @param {(typeof runs)[number]} now */
function drawResults(now) {
  const before = runs.at(-2)?.name === now.name ? runs.at(-2) : undefined;
  const { trials, error } = sampleOf(now);
  fill(results, comparison(now, before, showSeed), error && note(`No further seeds ran: ${error}`));
  fill(seeds, trials.length > 1 && seedTable(trials, showSeed));
  fill(
    notes,
    before && now.differences.length > 0 && sideEffects(now, before),
    now.notes.map((text) => html("p", { class: "caution" }, text)),
  );
}

/** @param {(typeof runs)[number]} now */
function draw(now) {
  undoButton.disabled = runs.length < 2;
  fill(lesson, now.lesson && html("p", {}, now.lesson));
  fill(
    differences,
    now.differences.length > 0 &&
      html("pre", { class: "differences", "aria-label": "What changed in the text" }, now.differences.join("\n")),
  );
  drawResults(now);
  if (now.lesson && now.name !== runs.at(-2)?.name) lesson.parentElement?.scrollTo(0, 0);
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
    note("They apply from the start of the trial."),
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
    note(`It runs the seeds ${now.file.seeds}. This command repeats the trial in the picture:`),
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
      html(
        "div",
        { class: "heading" },
        html("h1", {}, "What if…"),
        html(
          "div",
          { class: "tools" },
          undoButton,
          button("Another seed", () => showSeed(String(BigInt(currentSeed()) + 1n))),
        ),
      ),
      choices.length > 1 ? chooser : note(choices[0].name),
      statusLine,
      problem,
      results,
      notes,
    ),
    html(
      "div",
      { class: "controls" },
      lesson,
      faults,
      settings,
      differences,
      editorFold,
      html("details", {}, html("summary", {}, "Each seed"), seeds),
      file,
    ),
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
    {
      ...first,
      text,
      history: stored.history ?? (text === first.text ? first.history : null),
      seed: stored.seed ?? first.seed,
      lesson: text === first.text ? first.lesson : "",
    },
    { fragment: "playing=true" },
  );
}

main();
