// Package consumerkeys is the rule for the keys of kv/stream's consumers in bulk operations.
//
// Those keys describe streams, which a file restore, an undo and the deletion of all keys do not
// change. So these operations leave the keys under [Prefix] alone, unless the user selects nothing
// else. A restore or an undo only brings back a consumer that is [Lost]: one that is missing although
// its stream still exists.
package consumerkeys
