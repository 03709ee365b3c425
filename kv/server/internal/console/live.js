"use strict";
// Polls for the rows that are newer than those of the page, and puts them on top.
const maxRows = 300, state = document.getElementById("state"), pause = document.getElementById("pause");
let paused = false, busy = false, ended = false, updatedAt = new Date(), timer;

function show(text, style) {
	state.textContent = text;
	state.className = style;
}

// The rows stay true without an answer, but the summary's figures don't.
function showOutdated(reason) {
	show(`${reason}. Last updated at ${updatedAt.toISOString().slice(11, 19)}`, "bad");
	document.getElementById("summary").replaceChildren();
}

function merge(page) {
	const feed = document.getElementById("feed"), fresh = page.getElementById("feed");
	for (const id of ["summary", "stale"]) document.getElementById(id).replaceWith(page.getElementById(id));
	if (!("continues" in fresh.dataset)) return feed.replaceWith(fresh);
	feed.dataset.poll = fresh.dataset.poll;
	const table = feed.querySelector("table"), rows = fresh.querySelector("tbody");
	if (rows.rows.length === 0) return;
	table.tHead.after(rows);
	table.hidden = false;
	feed.querySelector(".empty")?.remove();
	while (table.rows.length > maxRows) {
		table.tBodies[table.tBodies.length - 1].remove();
		const older = feed.querySelector(".older");
		older.href = table.tBodies[table.tBodies.length - 1].dataset.older;
		older.hidden = !older.getAttribute("href");
	}
}

async function poll() {
	clearTimeout(timer);
	if (busy || paused || ended || document.hidden) return;
	busy = true;
	const slow = setTimeout(() => paused || showOutdated("Waiting for this node"), 3000);
	try {
		const answer = await fetch(document.getElementById("feed").dataset.poll, {signal: AbortSignal.timeout(15000)});
		const html = await answer.text(); // its head has a style that this page's policy does not allow
		const page = new DOMParser().parseFromString(html.slice(html.indexOf("<body>")), "text/html");
		if (answer.status >= 400 && answer.status < 500) { // revoked or deleted: the data must not stay on screen
			ended = true;
			document.body.replaceChildren(...page.querySelectorAll("#top, main"));
		} else if (!answer.ok) {
			showOutdated("Temporarily unavailable, retrying");
		} else if (!paused) {
			merge(page);
			updatedAt = new Date();
			show("● Live", "following");
		}
	} catch {
		showOutdated("This node is unreachable, retrying");
	}
	clearTimeout(slow);
	busy = false;
	timer = setTimeout(poll, 1000);
}

pause.hidden = false;
pause.addEventListener("click", () => {
	paused = !paused;
	pause.textContent = paused ? "Resume" : "Pause";
	show(paused ? "Paused" : "Resuming", "quiet");
	poll();
});
document.addEventListener("visibilitychange", poll);
timer = setTimeout(poll, 1000);
