// Package leasepool lets the rows of a table that expire at nearly the same time share a lease, so that a put needs no
// grant. A [Pool] belongs to one store. Its leases are never revoked, because a transaction in flight may still use one.
package leasepool
