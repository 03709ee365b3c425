// Package leaseargs checks the lease IDs and TTLs of requests, so that a store and its client refuse them with the
// same errors.
package leaseargs
