// Package routing connects the handles of kv.Host.DB to the host's own replicas, and to the client ports of the other
// nodes. Package handle chooses between the two for each call; a [Router] tells it what there is to choose from.
// [Router.EachStore] runs a function with such a handle for each store on the node.
//
// A Router lives as long as its host, even if that starts over, because the program keeps its handles. It opens its
// client only once another node is known to have a client port.
package routing
