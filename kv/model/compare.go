package model

import (
	"bytes"
	"cmp"
	"fmt"
)

// Target is the property that a comparison tests. The constants' numeric values are stored in the
// Raft log, so they must not change.
type Target uint8

const (
	// TargetVersion is Item.Version, 0 for a missing key.
	TargetVersion Target = 1
	// TargetCreate is Item.CreateRevision, 0 for a missing key.
	TargetCreate Target = 2
	// TargetMod is Item.ModRevision, 0 for a missing key.
	TargetMod Target = 3
	// TargetValue is Item.Value. A comparison of a missing key's value never holds.
	TargetValue Target = 4
	// TargetLease is Item.Lease, which is 0 if the key has no lease or does not exist.
	TargetLease Target = 5
	// TargetCount is the number of keys in the comparison's interval.
	TargetCount Target = 6
	// TargetNextOffset is the offset that a stream's next message will get, or 0 if the stream does
	// not exist. Compare.Key holds the stream's name.
	TargetNextOffset Target = 7
	// TargetGeneration is a stream's generation, or 0 if the stream does not exist. The generation
	// distinguishes a stream from deleted streams of the same name. Compare.Key holds the stream's
	// name.
	TargetGeneration Target = 8
	// TargetSeen tests whether the revision in Compare.Number survived restores of the cluster; see
	// [StreamSeen]. With the operator Equal, the comparison holds unless that revision was lost.
	TargetSeen Target = 9
)

// String returns the target's name.
func (t Target) String() string {
	switch t {
	case TargetVersion:
		return "version"
	case TargetCreate:
		return "create"
	case TargetMod:
		return "mod"
	case TargetValue:
		return "value"
	case TargetLease:
		return "lease"
	case TargetCount:
		return "count"
	case TargetNextOffset:
		return "offset"
	case TargetGeneration:
		return "generation"
	case TargetSeen:
		return "seen"
	}
	return fmt.Sprintf("target(%d)", uint8(t))
}

// Operator is a comparison's operator. The constants' numeric values are stored in the Raft log, so
// they must not change.
type Operator uint8

const (
	// Equal is =.
	Equal Operator = 1
	// NotEqual is !=.
	NotEqual Operator = 2
	// Less is <: the key's property is less than the operand.
	Less Operator = 3
	// Greater is >: the key's property is greater than the operand.
	Greater Operator = 4
)

// String returns the operator's symbol.
func (o Operator) String() string {
	switch o {
	case Equal:
		return "="
	case NotEqual:
		return "!="
	case Less:
		return "<"
	case Greater:
		return ">"
	}
	return fmt.Sprintf("operator(%d)", uint8(o))
}

// Compare is a condition on one key, or on all keys in a range. Build one with Version,
// CreateRevision, ModRevision, Value, KeyLease or Count, as in Version(key).Equals(1). NextOffset
// and StreamGeneration create conditions on a stream; Key then holds the stream's name.
type Compare struct {
	Target   Target
	Operator Operator
	Key      []byte
	// Interval applies the comparison to the keys in [Key, To), without an upper bound if To is
	// empty. The comparison must hold for each of those keys. If the interval has no keys, the
	// comparison is evaluated as for a missing key. TargetCount is an exception: it compares the
	// number of keys in the interval.
	Interval bool
	To       []byte
	// Number is the number to compare with. It must be 0 if Target is TargetValue.
	Number uint64
	// Value is the value to compare with if Target is TargetValue. Otherwise it must be empty.
	Value []byte
}

// Version begins a comparison of a key's version. Version(key).Equals(0) holds if key doesn't
// exist.
func Version(key []byte) VersionOf { return VersionOf{key} }

// CreateRevision begins a comparison of a key's create revision, 0 for a missing key.
func CreateRevision(key []byte) RevisionOf { return RevisionOf{TargetCreate, key} }

// ModRevision begins a comparison of a key's mod revision, 0 for a missing key.
func ModRevision(key []byte) RevisionOf { return RevisionOf{TargetMod, key} }

// Value begins a comparison of a key's value. No such comparison holds for a missing key.
func Value(key []byte) ValueOf { return ValueOf{key} }

// KeyLease begins a comparison of a key's lease, which is 0 if the key has no lease or does not
// exist.
func KeyLease(key []byte) LeaseOf { return LeaseOf{key} }

// Count begins a comparison of the number of keys in [from, to), without an upper bound if to is
// empty. Use it to detect deletions. Suppose that an interval had n keys at revision r. These two
// comparisons both hold as long as no key in the interval is created, changed or deleted:
//
//	ModRevision(from).Less(r + 1).ForRange(to), Count(from, to).Equals(n)
//
// A transaction may examine at most 131,072 keys. Put a Count directly after a ForRange or
// ForPrefix comparison of the same interval, as above, so that the keys are examined only once.
func Count(from, to []byte) CountOf { return CountOf{from, to} }

// ForPrefix returns a copy of c that applies to all keys that begin with c.Key.
func (c Compare) ForPrefix() Compare {
	c.Interval, c.To = true, PrefixEnd(c.Key)
	return c
}

// ForRange returns a copy of c that applies to the keys in [c.Key, to). If the argument "to" is
// empty, there is no upper bound.
func (c Compare) ForRange(to []byte) Compare {
	c.Interval, c.To = true, to
	return c
}

// VersionOf is the left side of a comparison; see Version.
type VersionOf struct{ key []byte }

// Equals holds when the version is n.
func (v VersionOf) Equals(n uint64) Compare { return v.compare(Equal, n) }

// NotEquals holds when the version is not n.
func (v VersionOf) NotEquals(n uint64) Compare { return v.compare(NotEqual, n) }

// Less holds when the version is less than n.
func (v VersionOf) Less(n uint64) Compare { return v.compare(Less, n) }

// Greater holds when the version is greater than n.
func (v VersionOf) Greater(n uint64) Compare { return v.compare(Greater, n) }

func (v VersionOf) compare(op Operator, n uint64) Compare {
	return Compare{Target: TargetVersion, Operator: op, Key: v.key, Number: n}
}

// RevisionOf is the left side of a comparison; see CreateRevision and ModRevision.
type RevisionOf struct {
	target Target
	key    []byte
}

// Equals holds when the revision is r.
func (v RevisionOf) Equals(r Revision) Compare { return v.compare(Equal, r) }

// NotEquals holds when the revision is not r.
func (v RevisionOf) NotEquals(r Revision) Compare { return v.compare(NotEqual, r) }

// Less holds when the revision is less than r.
func (v RevisionOf) Less(r Revision) Compare { return v.compare(Less, r) }

// Greater holds when the revision is greater than r.
func (v RevisionOf) Greater(r Revision) Compare { return v.compare(Greater, r) }

func (v RevisionOf) compare(op Operator, r Revision) Compare {
	return Compare{Target: v.target, Operator: op, Key: v.key, Number: uint64(r)}
}

// ValueOf is the left side of a comparison; see Value.
type ValueOf struct{ key []byte }

// Equals holds when the key exists and its value equals the argument.
func (v ValueOf) Equals(value []byte) Compare { return v.compare(Equal, value) }

// NotEquals holds when the key exists and its value differs from the argument.
func (v ValueOf) NotEquals(value []byte) Compare { return v.compare(NotEqual, value) }

// Less holds when the key exists and its value sorts before the argument.
func (v ValueOf) Less(value []byte) Compare { return v.compare(Less, value) }

// Greater holds when the key exists and its value sorts after the argument.
func (v ValueOf) Greater(value []byte) Compare { return v.compare(Greater, value) }

func (v ValueOf) compare(op Operator, value []byte) Compare {
	return Compare{Target: TargetValue, Operator: op, Key: v.key, Value: value}
}

// LeaseOf is the left side of a comparison; see KeyLease.
type LeaseOf struct{ key []byte }

// Equals holds when the lease is id.
func (v LeaseOf) Equals(id LeaseID) Compare { return v.compare(Equal, id) }

// NotEquals holds when the lease is not id.
func (v LeaseOf) NotEquals(id LeaseID) Compare { return v.compare(NotEqual, id) }

func (v LeaseOf) compare(op Operator, id LeaseID) Compare {
	return Compare{Target: TargetLease, Operator: op, Key: v.key, Number: uint64(id)}
}

// CountOf is the left side of a comparison; see Count.
type CountOf struct{ from, to []byte }

// Equals holds when there are n keys.
func (v CountOf) Equals(n uint64) Compare { return v.compare(Equal, n) }

// NotEquals holds when there are more or fewer than n keys.
func (v CountOf) NotEquals(n uint64) Compare { return v.compare(NotEqual, n) }

// Less holds when there are fewer than n keys.
func (v CountOf) Less(n uint64) Compare { return v.compare(Less, n) }

// Greater holds when there are more than n keys.
func (v CountOf) Greater(n uint64) Compare { return v.compare(Greater, n) }

func (v CountOf) compare(op Operator, n uint64) Compare {
	return Compare{Target: TargetCount, Operator: op, Key: v.from, Interval: true, To: v.to, Number: n}
}

// Validate fails with an *InvalidError if the comparison is malformed.
func (c Compare) Validate() error {
	if err := c.validateKeys(); err != nil {
		return err
	}
	if c.Target < TargetVersion || c.Target > TargetSeen {
		return &InvalidError{Field: "target", Problem: fmt.Sprintf(
			"expected version, create, mod, value, lease, count, offset, generation or seen, found %v", c.Target)}
	}
	if c.Operator < Equal || c.Operator > Greater {
		return &InvalidError{Field: "operator", Problem: fmt.Sprintf("expected =, !=, < or >, found %v", c.Operator)}
	}
	if c.Target == TargetValue && c.Number != 0 || c.Target != TargetValue && len(c.Value) != 0 {
		return &InvalidError{
			Field:   "operand",
			Problem: fmt.Sprintf("expected that of %v alone, found a number and a value", c.Target),
		}
	}
	return nil
}

func (c Compare) validateKeys() error {
	if c.Target.OnStreams() {
		if c.Interval || len(c.To) > 0 {
			return &InvalidError{Field: "to", Problem: "expected one stream, found an interval"}
		}
		return ValidateStream(string(c.Key))
	}
	if c.Interval {
		if err := checkBound("from", c.Key); err != nil {
			return err
		}
		return checkBound("to", c.To)
	}
	if len(c.To) > 0 {
		return &InvalidError{Field: "to", Problem: "expected none in a comparison of one key"}
	}
	return ValidateKey(c.Key)
}

// Bounds returns the interval [from, to) of a comparison that has Interval set. The result "to" is
// nil if there is no upper bound.
func (c Compare) Bounds() (from, to []byte) { return RangeOptions{From: c.Key, To: c.To}.Bounds() }

// Holds reports whether the comparison holds for one key. The argument found says whether the key
// exists. If found is false, item is ignored. For TargetCount, the count is 1 if found is set and 0
// otherwise. The comparison must pass [Compare.Validate], and must not refer to a stream.
func (c Compare) Holds(item Item, found bool) bool {
	if !found {
		item = Item{}
	}
	var order int
	switch c.Target {
	case TargetVersion:
		order = cmp.Compare(item.Version, c.Number)
	case TargetCreate:
		order = cmp.Compare(uint64(item.CreateRevision), c.Number)
	case TargetMod:
		order = cmp.Compare(uint64(item.ModRevision), c.Number)
	case TargetLease:
		order = cmp.Compare(uint64(item.Lease), c.Number)
	case TargetCount:
		var count uint64
		if found {
			count = 1
		}
		order = cmp.Compare(count, c.Number)
	case TargetValue:
		if !found {
			return false
		}
		order = bytes.Compare(item.Value, c.Value)
	}
	switch c.Operator {
	case Equal:
		return order == 0
	case NotEqual:
		return order != 0
	case Less:
		return order < 0
	}
	return order > 0
}
