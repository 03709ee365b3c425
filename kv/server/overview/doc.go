// Package overview shows a whole cluster from one node's point of view, as a web page and as JSON.
//
// A [Watcher] polls the status of all nodes every second, over the client protocol. It polls only
// while the page is being viewed, shares the results between viewers, and keeps two minutes of
// rates. Requests are served from the latest results, so an unresponsive node delays none of them.
//
// Package server creates a Watcher for each Server, and serves it on the admin port. Go programs
// can decode the JSON into [Cluster].
package overview
