package model

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
)

// Target is the property that a comparison tests. The function that begins the comparison sets it.
type Target uint8

// String returns the target's name.
func (t Target) String() string {
	switch t {
	case kvcode.TargetVersion:
		return "version"
	case kvcode.TargetCreate:
		return "create"
	case kvcode.TargetMod:
		return "mod"
	case kvcode.TargetValue:
		return "value"
	case kvcode.TargetLease:
		return "lease"
	case kvcode.TargetCount:
		return "count"
	case kvcode.TargetNextOffset:
		return "offset"
	case kvcode.TargetGeneration:
		return "generation"
	case kvcode.TargetSeen:
		return "seen"
	}
	return fmt.Sprintf("target(%d)", uint8(t))
}

// Operator is a comparison's operator. The methods of [Property] set it.
type Operator uint8

// String returns the operator's symbol.
func (o Operator) String() string {
	switch o {
	case kvcode.Equal:
		return "="
	case kvcode.NotEqual:
		return "!="
	case kvcode.Less:
		return "<"
	case kvcode.Greater:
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
	// comparison is evaluated as for a missing key. Count is an exception: it compares the
	// number of keys in the interval.
	Interval bool
	To       []byte
	// Number is the number to compare with. It must be 0 in a comparison of values.
	Number uint64
	// Value is the right side of a comparison of values. Otherwise it must be empty.
	Value []byte
}

// Version begins a comparison of a key's version. Version(key).Equals(0) holds if key doesn't
// exist.
func Version(key []byte) Property[uint64] {
	return Property[uint64]{target: kvcode.TargetVersion, key: key}
}

// CreateRevision begins a comparison of a key's create revision, 0 for a missing key.
func CreateRevision(key []byte) Property[Revision] {
	return Property[Revision]{target: kvcode.TargetCreate, key: key}
}

// ModRevision begins a comparison of a key's mod revision, 0 for a missing key.
func ModRevision(key []byte) Property[Revision] {
	return Property[Revision]{target: kvcode.TargetMod, key: key}
}

// Value begins a comparison of a key's value. No such comparison holds for a missing key.
func Value(key []byte) Property[[]byte] {
	return Property[[]byte]{target: kvcode.TargetValue, key: key}
}

// KeyLease begins a comparison of a key's lease, which is 0 if the key has no lease or does not
// exist.
func KeyLease(key []byte) LeaseOf {
	return LeaseOf{Property[uint64]{target: kvcode.TargetLease, key: key}}
}

// Count begins a comparison of the number of keys in [from, to), without an upper bound if to is
// empty. Use it to detect deletions. Suppose that an interval had n keys at revision r. These two
// comparisons both hold as long as no key in the interval is created, changed or deleted:
//
//	ModRevision(from).Less(r + 1).ForRange(to), Count(from, to).Equals(n)
//
// A transaction may examine at most 131,072 keys. Put a Count directly after a ForRange or
// ForPrefix comparison of the same interval, as above, so that the keys are examined only once.
func Count(from, to []byte) Property[uint64] {
	return Property[uint64]{target: kvcode.TargetCount, key: from, to: to}
}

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

// Property is the left side of a comparison, as functions such as [Version] return it. T is the type of the right
// side. Values are ordered by their bytes.
type Property[T uint64 | Revision | []byte] struct {
	target  Target
	key, to []byte
}

// Equals holds when the property is v.
func (p Property[T]) Equals(v T) Compare { return p.compare(kvcode.Equal, v) }

// NotEquals holds when the property is not v.
func (p Property[T]) NotEquals(v T) Compare { return p.compare(kvcode.NotEqual, v) }

// Less holds when the property is less than v.
func (p Property[T]) Less(v T) Compare { return p.compare(kvcode.Less, v) }

// Greater holds when the property is greater than v.
func (p Property[T]) Greater(v T) Compare { return p.compare(kvcode.Greater, v) }

func (p Property[T]) compare(op Operator, v T) Compare {
	c := Compare{Target: p.target, Operator: op, Key: p.key, Interval: p.target == kvcode.TargetCount, To: p.to}
	switch v := any(v).(type) {
	case uint64:
		c.Number = v
	case Revision:
		c.Number = uint64(v)
	case []byte:
		c.Value = v
	}
	return c
}

// LeaseOf is the left side of a comparison of a key's lease; see [KeyLease]. Leases have no order.
type LeaseOf struct{ id Property[uint64] }

// Equals holds when the lease is id.
func (l LeaseOf) Equals(id LeaseID) Compare { return l.id.Equals(uint64(id)) }

// NotEquals holds when the lease is not id.
func (l LeaseOf) NotEquals(id LeaseID) Compare { return l.id.NotEquals(uint64(id)) }

// Validate fails with an *InvalidError if the comparison is malformed.
func (c Compare) Validate() error {
	if err := c.validateKeys(); err != nil {
		return err
	}
	if c.Target < kvcode.TargetVersion || c.Target > kvcode.TargetSeen {
		return &InvalidError{Field: "target", Problem: fmt.Sprintf(
			"expected version, create, mod, value, lease, count, offset, generation or seen, found %v", c.Target)}
	}
	if c.Operator < kvcode.Equal || c.Operator > kvcode.Greater {
		return &InvalidError{Field: "operator", Problem: fmt.Sprintf("expected =, !=, < or >, found %v", c.Operator)}
	}
	if c.Target == kvcode.TargetValue && c.Number != 0 || c.Target != kvcode.TargetValue && len(c.Value) != 0 {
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
