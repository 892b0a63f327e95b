// The chance of the failure over time, and the events at its jumps.

/** @param {Moment} moment */
function percentAt({ chance }) {
  return Math.round((100 * chance.failed) / Math.max(chance.trials, 1));
}

/** @param {NonNullable<Diagnosis["why"]>} why @returns {Track} */
function chanceTrack({ timeline, jumps }) {
  const points = timeline.map((moment) => ({ time: moment.seconds, value: percentAt(moment) }));
  /** @param {Span} zoom */
  const draw = (zoom) => {
    const element = lineChart([{ tone: "finding", points }], (percent) => percent / 100, zoom);
    withTip(element, (event) => {
      const time = timeAt(event, element, zoom);
      const nearest = timeline.reduce((best, moment) =>
        Math.abs(moment.seconds - time) < Math.abs(best.seconds - time) ? moment : best,
      );
      return [note(`from ${formatTime(nearest.seconds)}`), `${formatChance(nearest.chance)} failed`];
    });
    return [...jumps.map(({ from, to }) => band("jump", { from: from.seconds, to: to.seconds }, zoom)), element];
  };
  return {
    label: html("div", { class: "scale" }, html("span", {}, "100 %"), html("span", {}, "0")),
    kind: "chart",
    draw,
  };
}

/** @param {NonNullable<Diagnosis["why"]>["jumps"][number]} jump */
function describeJump({ from, to, events }) {
  const span = button(formatSpan({ from: from.seconds, to: to.seconds }), () => selectSpan(from.seconds, to.seconds), {
    class: "link",
    title: "Select this span",
  });
  return html(
    "div",
    {},
    html("p", {}, html("strong", {}, `${percentAt(from)} % → ${percentAt(to)} % `), span),
    html(
      "ul",
      {},
      events.map((event) => html("li", {}, event)),
    ),
  );
}

function chanceView() {
  const why = report.diagnosis?.why;
  if (!why?.timeline.length) {
    const commands = commandsFor("why");
    return commands.length > 0 && section("chance", "Chance of failure", [note("Not measured yet.")], commands);
  }
  const jumps = html("div", { class: "columns" });
  watch(["span"], () => {
    const shown = why.jumps.filter(({ from, to }) => overlaps({ from: from.seconds, to: to.seconds }, state.span));
    fill(
      jumps,
      shown.map(describeJump),
      shown.length === 0 && note(state.span ? "No jump in the selection." : "The chance has no jump."),
    );
  });
  return section(
    "chance",
    "Chance of failure",
    [note("Reruns that continue from each moment with fresh randomness. A jump marks a cause.")],
    plot([], () => [chanceTrack(why)]),
    jumps,
  );
}
