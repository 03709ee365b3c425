"use strict";
// Continues a count or a search, each page of which has a time limit, until it ends or has a page of rows.
const pageRows = 100, progress = document.getElementById("searching"), stopped = new AbortController();

// Replaces the results with those of the next page, and keeps the rows, or a hint until a row matches.
function extend(results, fresh) {
	const rows = results.querySelector(".wide:has(td)"), added = fresh.querySelector(".wide");
	if (rows) {
		if (added) rows.querySelector("tbody").append(...added.querySelector("tbody").rows);
		(added ?? fresh.querySelector(".empty")).replaceWith(rows);
	}
	const hint = results.querySelector("[data-hint]");
	if (hint) fresh.querySelector("[data-unmatched]")?.replaceWith(hint);
	results.replaceWith(fresh);
}

async function search() {
	let results = document.querySelector("[data-more]");
	while (results.dataset.more && results.querySelectorAll("tbody tr").length < pageRows) {
		const answer = await fetch(results.dataset.more, {signal: stopped.signal});
		const html = await answer.text(); // its head has a style that this page's policy does not allow
		if (!answer.ok) { // Loading that page instead would drop the rows so far.
			progress.textContent = `Stopped, because this node has answered with status ${answer.status}.`;
			return;
		}
		const page = new DOMParser().parseFromString(html.slice(html.indexOf("<body>")), "text/html");
		const fresh = page.getElementById(results.id);
		if (!page.getElementById("stale").hidden) document.getElementById("stale").hidden = false;
		extend(results, fresh);
		results = fresh;
	}
	progress.hidden = true;
}

progress.hidden = false;
progress.querySelector("button").addEventListener("click", () => stopped.abort());
search().catch(() => {
	progress.textContent = stopped.signal.aborted ? "Stopped." : "Stopped, because this node has not answered.";
});
