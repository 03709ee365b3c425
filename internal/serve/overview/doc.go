// Package overview shows a whole cluster from one node's point of view, as a web page and as JSON.
//
// A [Watcher] polls the status of all nodes every second, over the client protocol. It starts
// polling when the page or its JSON is requested, and stops when neither has been requested for a
// while. All viewers share the same polls. The Watcher keeps a two-minute history of the measured
// rates, such as entries per second.
//
// Package server serves the page and the JSON on the admin port.
package overview
