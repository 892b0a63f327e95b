// Assembles the page: a bar that stays in view, and the views.

/** The whole trial in one strip, for moving the cursor from anywhere on the page. */
function overview() {
  const overlay = html("div", { class: "overlay" });
  const strip = html(
    "div",
    { class: "overview", title: "Drag to move the cursor" },
    report.faults.map((fault) => band("shade", fault, wholeTrial)),
    overlay,
  );
  watch(["zoom", "span", "cursor", "finding"], () =>
    fill(overlay, state.zoom !== wholeTrial && band("zoomed", state.zoom, wholeTrial), markers(wholeTrial)),
  );
  strip.addEventListener("pointerdown", (event) => {
    strip.setPointerCapture(event.pointerId);
    moveCursor(timeAt(event, strip, wholeTrial));
  });
  strip.addEventListener("pointermove", (event) => {
    if (strip.hasPointerCapture(event.pointerId)) moveCursor(timeAt(event, strip, wholeTrial));
  });
  return strip;
}

/** @param {HTMLElement} nav */
function topBar(nav) {
  const selection = button("", () => update({ span: null }), { "aria-pressed": "true", title: "Clear the selection" });
  watch(["span"], () => {
    selection.hidden = !state.span;
    selection.textContent = state.span && `${formatSpan(state.span)} ×`;
  });
  watch(["playing"], () => statusLine.setAttribute("aria-live", state.playing ? "off" : "polite"));
  watch(["cursor", "event"], () =>
    fill(
      statusLine,
      html("strong", {}, formatTime(state.cursor)),
      state.event !== null && ` ${eventSentence(state.event)}`,
    ),
  );
  return html(
    "header",
    {},
    html(
      "div",
      { class: "heading" },
      html("strong", { class: `outcome ${report.severity}` }, report.outcome),
      // The page of `trial play` names both beside this one.
      !report.is_playable && [html("strong", { class: "name" }, report.scenario), note(`seed ${report.seed}`)],
      nav,
      html(
        "div",
        { class: "tools" },
        button("Theme", switchTheme),
        button("Keys", () => helpDialog.showModal()),
      ),
    ),
    // Under `trial play`, the picture comes first, and its time bar serves the whole page.
    report.is_playable ? scrubber() : overview(),
    html("div", { class: "heading" }, statusLine, selection),
  );
}

function main() {
  watch(["theme"], () => (document.documentElement.dataset.theme = state.theme));
  const [nav, content] = [html("nav", {}), html("main", {})];
  const addViews = (/** @type {unknown[]} */ ...views) => {
    for (const view of views.filter((view) => view instanceof HTMLElement)) {
      content.append(view);
      nav.append(button(view.id, () => showView(view.id), { title: `Key ${VIEWS.indexOf(view.id) + 1}` }));
    }
  };
  const addDetails = () =>
    addViews(timelineView(), chanceView(), clusterView(), logsView(), messagesView(), eventsView());
  // Under `trial play`, the page around this one has the counts and the scenario.
  if (report.is_playable) addViews(pictureView(), verdictView());
  else addViews(verdictView(), pictureView(), scenarioView());
  // `trial play` loads a report for each change, so the picture is shown before the views below it are built.
  if (report.is_playable && !VIEWS.includes(state.view))
    addEventListener("load", () => requestAnimationFrame(() => setTimeout(addDetails)));
  else addDetails();
  const bar = topBar(nav);
  document.body.classList.toggle("embedded", report.is_playable);
  document.body.append(bar, content, helpDialog, tooltip);
  const scrollToView = () => {
    document.documentElement.style.scrollPaddingTop = `${bar.offsetHeight + 8}px`;
    if (VIEWS.includes(state.view)) document.getElementById(state.view)?.scrollIntoView();
  };
  scrollToView();
  const fields = new URLSearchParams(location.hash.slice(1));
  if (report.is_playable && !fields.has("cursor")) moveCursor(loadStart);
  if (fields.has("playing") && !matchMedia("(prefers-reduced-motion: reduce)").matches) play();
  addEventListener("hashchange", () => {
    update(parseState(location.hash));
    scrollToView();
  });
  addEventListener("keydown", onKey);
  addEventListener("pointermove", showTip);
  for (const type of ["scroll", "keydown", "pointerleave"])
    document.addEventListener(type, () => (tooltip.hidden = true), { capture: type === "scroll" });
}

main();
