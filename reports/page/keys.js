// The keyboard, and the help that lists it.

/** The ids of the views, in order. */
const VIEWS = ["verdict", "picture", "scenario", "timeline", "chance", "cluster", "logs", "messages", "events"];

/** The line in the bar that says what is at the cursor. */
const statusLine = html("div", { class: "status", role: "status" });

/** @param {string} view */
function showView(view) {
  document.getElementById(view)?.scrollIntoView();
  update({ view });
}

/** @param {EventIndex[]} events In order. @param {boolean} isForward @param {string} noun */
function stepThrough(events, isForward, noun) {
  const isEarlier = (/** @type {EventIndex} */ event) =>
    state.event === null ? eventTimes[event] < state.cursor : event < state.event;
  const index = isForward ? countToCursor(events) : partitionPoint(events, isEarlier) - 1;
  if (index in events) selectEvent(events[index]);
  else fill(statusLine, `No ${isForward ? "later" : "earlier"} ${noun}.`);
}

/** @param {EventKind} kind @returns {(isForward: boolean) => void} */
function stepThroughKind(kind) {
  return (isForward) =>
    stepThrough(
      allEvents.filter((event) => eventKind(event) === kind),
      isForward,
      kind,
    );
}

/** Moves an end of the selection to the cursor. @param {boolean} isStart */
function selectFromCursor(isStart) {
  const { from, to } = state.span ?? wholeTrial;
  selectSpan(state.cursor, isStart ? to : from);
}

function switchTheme() {
  const isDark = state.theme ? state.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  update({ theme: isDark ? "light" : "dark" });
}

/**
 * An action is told whether the first of its keys was pressed, and which key.
 * @type {{ keys: string[], help: string, act: (isFirst: boolean, key: string) => void }[]}
 */
const BINDINGS = [
  { keys: ["p"], help: "Play, pause the picture", act: togglePlaying },
  { keys: ["m", "M"], help: "Next, previous important event", act: stepThroughMoments },
  { keys: ["w"], help: "Back to the witness", act: () => selectFinding(state.finding) },
  {
    keys: [".", ","],
    help: "Next, previous event of the witness",
    act: (isNext) => stepThrough(trace.events.witness, isNext, "event of the witness"),
  },
  {
    keys: ["n", "N"],
    help: "Next, previous finding",
    act: (isNext) =>
      selectFinding((state.finding + (isNext ? 1 : report.findings.length - 1)) % report.findings.length || 0),
  },
  { keys: ["f", "F"], help: "Next, previous fault", act: stepThroughKind("fault") },
  { keys: ["e", "E"], help: "Next, previous election", act: stepThroughKind("election") },
  { keys: ["x", "X"], help: "Next, previous error", act: stepThroughKind("error") },
  {
    keys: ["j", "k"],
    help: "Next, previous event in the list",
    act: (isNext) => stepThrough(listedEvents, isNext, "event in the list"),
  },
  {
    keys: ["←", "→"],
    help: "Move the cursor",
    act: (isLeft) =>
      moveCursor(Number((state.cursor + ((isLeft ? -1 : 1) * (state.zoom.to - state.zoom.from)) / 100).toFixed(6))),
  },
  { keys: ["+", "-"], help: "Zoom in, out", act: (isIn) => zoomBy(isIn ? 0.5 : 2) },
  { keys: ["a", "d"], help: "Pan left, right", act: (isLeft) => panBy(isLeft ? -0.2 : 0.2) },
  { keys: ["[", "]"], help: "Start, end the selection at the cursor", act: selectFromCursor },
  {
    keys: ["z", "0"],
    help: "Zoom to the selection, to the whole trial",
    act: (isSelection) => (isSelection ? zoomToSelection() : update({ zoom: wholeTrial })),
  },
  { keys: ["Esc"], help: "Clear the selection", act: () => update({ span: null }) },
  {
    keys: VIEWS.map((_, index) => String(index + 1)),
    help: "Go to a view",
    act: (_, key) => showView(VIEWS[Number(key) - 1]),
  },
  {
    keys: ["/"],
    help: "Search the events",
    act: () => {
      showView("events");
      document.getElementById("search")?.focus();
    },
  },
  { keys: ["t"], help: "Switch between light and dark", act: switchTheme },
  { keys: ["?"], help: "Show this help", act: () => helpDialog.showModal() },
];

/** @type {HTMLDialogElement} */
const helpDialog = html(
  "dialog",
  { "aria-label": "Keys", closedby: "any" },
  html(
    "div",
    { class: "heading" },
    html("h2", {}, "Keys"),
    html(
      "div",
      { class: "tools" },
      button("Close", () => helpDialog.close()),
    ),
  ),
  html(
    "dl",
    {},
    BINDINGS.flatMap(({ keys, help }) => [
      html(
        "dt",
        {},
        keys.map((key) => html("kbd", {}, key)),
      ),
      html("dd", {}, help),
    ]),
  ),
  note(
    "On the timeline, click to move the cursor, drag to select, Shift + drag to pan, and Ctrl + wheel to zoom. " +
      "The address always links to what you see.",
  ),
);

const KEY_NAMES = new Map([
  ["ArrowLeft", "←"],
  ["ArrowRight", "→"],
  ["Escape", "Esc"],
  ["=", "+"],
]);

/** @param {KeyboardEvent} event */
function onKey(event) {
  // Some layouts need AltGr for brackets, which Windows reports as Ctrl and Alt.
  const isShortcut = (event.ctrlKey || event.metaKey || event.altKey) && !event.getModifierState("AltGraph");
  if (isShortcut || helpDialog.open) return;
  const isTyping = event.target instanceof HTMLInputElement && event.target.type !== "range";
  if (isTyping || event.target instanceof HTMLSelectElement) {
    if (event.target instanceof HTMLElement && ["Escape", "Enter"].includes(event.key)) event.target.blur();
    return;
  }
  const key = KEY_NAMES.get(event.key) ?? event.key;
  const binding = BINDINGS.find(({ keys }) => keys.includes(key));
  if (!binding) return;
  event.preventDefault();
  binding.act(key === binding.keys[0], key);
}
