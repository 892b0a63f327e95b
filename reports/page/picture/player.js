// Moves the cursor as time passes.

/** The milliseconds between two moves of the cursor. Dots move by themselves in between. */
const PLAY_TICK = 80;
/** A stretch is quiet from so many seconds after a key moment, and until so many before the next. */
const LEAD = 1.5;

let playTimer = 0;

/** Where playing begins: shortly before the cause of the finding that the page has opened at, or else with the load. */
function playStart() {
  const finding = report.findings.at(state.finding);
  if (finding && state.cursor === finding.time) return beforeCause(finding);
  return state.cursor >= report.duration ? loadStart : state.cursor;
}

/** @param {number} from */
function play(from = playStart()) {
  moveCursor(Number(from.toFixed(3)));
  update({ playing: true });
}

function togglePlaying() {
  if (state.playing) update({ playing: false });
  else play();
}

/** Opens the picture, and plays from shortly before a finding's cause. @param {Finding} finding */
function watchFinding(finding) {
  showView("picture");
  play(beforeCause(finding));
}

/**
 * The time that follows `time` after so many seconds of playing. It never passes over a key moment.
 * @param {number} time
 * @param {number} seconds
 */
function advanced(time, seconds) {
  const index = partitionPoint(keyMoments, (moment) => moment.time <= time);
  const quietFrom = (keyMoments[index - 1]?.time ?? loadStart) + RECENT;
  const quietUntil = (keyMoments[index]?.time ?? wholeTrial.to + LEAD) - LEAD;
  const next = time + seconds * state.speed;
  if (!state.skips || time < quietFrom || time >= quietUntil) return next;
  // A quiet stretch is played fast, not left out, since lag may grow in it.
  return Math.max(next, Math.min(quietUntil, time + seconds * Math.max(4 * state.speed, (quietUntil - quietFrom) / 8)));
}

/** @param {boolean} isForward */
function stepThroughMoments(isForward) {
  const index = isForward
    ? partitionPoint(keyMoments, ({ time }) => time <= state.cursor)
    : partitionPoint(keyMoments, ({ time }) => time < state.cursor) - 1;
  update({ playing: false });
  moveCursor(keyMoments[index]?.time ?? (isForward ? wholeTrial.to : loadStart));
}

function playerTools() {
  const toggle = button("", togglePlaying, { class: "primary", title: "Key p" });
  const speed = html(
    "select",
    { "aria-label": "Speed" },
    [0.1, 0.5, 1, 4, 10].map((factor) => html("option", { value: factor }, `${factor}×`)),
  );
  speed.addEventListener("change", () => update({ speed: Number(speed.value) }));
  const skip = button("Skip quiet stretches", () => update({ skips: !state.skips }));
  watch(["playing", "speed", "skips"], () => {
    toggle.textContent = state.playing ? "Pause" : "Play";
    speed.value = String(state.speed);
    skip.setAttribute("aria-pressed", String(state.skips));
    clearInterval(playTimer);
    if (!state.playing) return;
    playTimer = setInterval(() => {
      moveCursor(Number(advanced(state.cursor, PLAY_TICK / 1e3).toFixed(6)));
      if (state.cursor >= wholeTrial.to) update({ playing: false });
    }, PLAY_TICK);
  });
  return html(
    "div",
    { class: "tools" },
    toggle,
    button("‹", () => stepThroughMoments(false), {
      "aria-label": "Previous important event",
      title: "Previous important event (M)",
    }),
    button("›", () => stepThroughMoments(true), {
      "aria-label": "Next important event",
      title: "Next important event (m)",
    }),
    speed,
    skip,
  );
}

/** The whole trial, with its faults and key moments. */
function scrubber() {
  const input = html("input", { type: "range", min: 0, max: wholeTrial.to, step: "any", "aria-label": "Time" });
  input.addEventListener("input", () => moveCursor(Number(Number(input.value).toFixed(3))));
  watch(["cursor"], () => (input.value = String(state.cursor)));
  const slots = groupBy(keyMoments, ({ time }) => Math.floor(shareOf(time, wholeTrial) / RESOLUTION));
  const ticks = [...slots.values()].map((slot) =>
    rule(
      slot.some(({ priority }) => priority >= PRIORITY.violation) ? "notch grave" : "notch",
      slot[0].time,
      wholeTrial,
    ),
  );
  return html(
    "div",
    { class: "scrubber" },
    html(
      "div",
      {},
      report.faults.map((fault) => band("shade", fault, wholeTrial)),
      ticks,
    ),
    input,
  );
}
