// Package lockqueue reads the queue of a lock or election, for kv/coord and the etcd port.
//
// Each waiter has a key that consists of the queue's prefix (its name and a slash) and the waiter's
// lease in hexadecimal, and that is bound to this lease. The waiter whose key was created first is
// the holder. Other keys may share the prefix, such as data and the queues of longer names; they are
// ignored. The functions here read one page at a time, however many such keys there are.
package lockqueue
