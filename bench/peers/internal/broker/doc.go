// Package broker measures examples/broker and RocketMQ's own broker with the same client. Each runs
// as three processes that producers and a consumer call over RocketMQ's protocol. An append is a
// message. The example is built from this source tree, so the harness has to run inside the tree,
// with go on the PATH.
package broker
