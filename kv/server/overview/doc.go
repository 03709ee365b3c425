// Package overview shows a whole cluster from one node's point of view, as a web page and as JSON.
//
// A [Watcher] polls the status of all nodes every second, over the client protocol. It starts
// polling when the page or its JSON is requested, and stops once the requests have ceased. All
// viewers share the results. The Watcher keeps the measured rates, such as entries per second, for
// the last two minutes.
//
// Package server serves the page and the JSON on the admin port. Go programs can decode the JSON
// into [Cluster].
package overview
