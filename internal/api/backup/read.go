package backup

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// readItem is an item of a backup. number counts from 1.
type readItem struct {
	key, value []byte
	lease      model.LeaseID
	// created and version are those that the key had in the original store, 0 if they are unknown.
	created, version uint64
	number           uint64
	line             int
}

func (i *readItem) size() int { return len(i.key) + len(i.value) }

// queue returns the lock or election in which the item is a waiter.
func (i *readItem) queue() (_ lockqueue.Queue, ok bool) {
	return lockqueue.Of(&model.Item{Key: i.key, Lease: i.lease, Version: i.version})
}

// fault is an error about the item.
func (i *readItem) fault(format string, args ...any) error {
	key := text.OnLine([]byte(logging.Brief(i.key)))
	return fmt.Errorf("line %d: item %d, key %s: %w", i.line, i.number, key, fmt.Errorf(format, args...))
}

// maxText bounds a string in a backup. It is the largest entry that a group accepts, 16 MiB, in base64.
const maxText = (16<<20 + 2) / 3 * 4

// errTruncated means that a backup is truncated.
var errTruncated = errors.New("the backup is not complete")

// parsedExtras are the members of a backup other than its items.
type parsedExtras struct {
	// withAccess is set by the caller to request access, the changes that create the users, roles,
	// tokens and quotas.
	withAccess bool
	access     []access.Change
	// leases is nil if the file has no TTLs.
	leases                          leaseTTLs
	owners                          map[model.LeaseID]string
	streamsOmitted, withoutMajority bool
	revision                        uint64
	// count and more are empty if the file has no such member. Only the output of range has more.
	count, more string
	checksums   checksums
}

// read reads what Write or range -o json wrote, one item at a time. It fails unless the file is
// complete. It fills in extras, whose checksums the caller has to check.
func read(in io.Reader, visit func(readItem) error, extras *parsedExtras) error {
	whole, sum := newSealed(in), newTextSum()
	r := text.NewReader(whole)
	r.Tee(sum)
	j := text.NewJSON(r, maxText)
	kind, err := j.Kind()
	if err == nil && kind != text.Object {
		err = j.Fault("found %s", kind)
	}
	if err != nil && !errors.Is(err, text.ErrEnd) {
		return fmt.Errorf("expected what ledgerkv backup or ledgerkv range -o json prints: %w", err)
	}
	found := uint64(0)
	if err == nil {
		err = j.Members(func(name string) error {
			switch extras.checksums.last = name; name {
			case "items":
				return readItems(j, extras.checksums.announced, func(item readItem) error {
					found = item.number
					return visit(item)
				})
			case checksumMember:
				r.FlushTee()
				extras.checksums.computed = sum.String()
			}
			return extras.take(j, name)
		})
	}
	if err == nil {
		err = j.End()
	}
	if err == nil {
		err = whole.check()
	}
	switch {
	case errors.Is(err, text.ErrEnd):
		return fmt.Errorf("%w: it ends in the middle: %w", errTruncated, err)
	case err != nil:
		return err
	case extras.count == "":
		return fmt.Errorf("%w: it has no count of its keys", errTruncated)
	case extras.count != strconv.FormatUint(found, 10):
		return fmt.Errorf("%w: expected %s keys, found %d", errTruncated, extras.count, found)
	case extras.more == "true":
		return fmt.Errorf("%w: it has only the first keys of a range", errTruncated)
	}
	return nil
}

// take reads the value of a member. It skips unknown ones.
func (e *parsedExtras) take(j *text.JSON, name string) (err error) {
	var word string
	switch name {
	case versionMember:
		e.checksums.announced = true
		if word, err = takeWord(j, name, text.Number); err == nil && word != version {
			err = j.Fault("%s: expected the version %s, found %s: the file is damaged, or needs a newer release",
				name, version, word)
		}
	case checksumMember:
		var stored []byte
		err = takeBytes(j, name, name, &stored)
		e.checksums.stored = string(stored)
	case "access":
		if !e.withAccess {
			return j.Skip()
		}
		e.access, err = readAccess(j)
	case "leases":
		err = e.readLeases(j)
	case "streams_omitted":
		word, err = takeWord(j, name, text.Bool)
		e.streamsOmitted = word == "true"
	case "without_majority":
		word, err = takeWord(j, name, text.Bool)
		e.withoutMajority = word == "true"
	case "revision":
		e.revision, err = takeNumber(j, name, e.checksums.announced)
	case "count":
		if e.count, err = takeWord(j, name, text.Number); err == nil && strings.ContainsAny(e.count, ".eE") {
			err = j.Fault("count: expected a whole number, found %s", e.count)
		}
	case "more":
		e.more, err = takeWord(j, name, text.Bool)
	default:
		err = j.Skip()
	}
	return err
}

func readItems(j *text.JSON, strict bool, visit func(readItem) error) error {
	kind, err := j.Kind()
	if err != nil {
		return err
	}
	if kind == text.Null {
		return j.Skip()
	}
	number := uint64(0)
	return j.Elements(func() error {
		number++
		item := readItem{number: number, line: j.Line()}
		if err := item.read(j, strict); err != nil {
			return err
		}
		return visit(item)
	})
}

// takeWord reads an unquoted value of the given kind.
func takeWord(j *text.JSON, name string, want text.Kind) (string, error) {
	kind, err := j.Kind()
	if err == nil && kind != want {
		err = j.Fault("%s: expected %s, found %s", name, want, kind)
	}
	if err != nil {
		return "", err
	}
	return j.Word()
}

// read reads an item. strict is as in takeNumber.
func (i *readItem) read(j *text.JSON, strict bool) error {
	err := j.Members(func(name string) (err error) {
		switch name {
		case "key", "key_base64":
			err = takeBytes(j, name, "key", &i.key)
		case "value", "value_base64":
			err = takeBytes(j, name, "value", &i.value)
		case "lease":
			var id uint64
			id, err = takeNumber(j, name, strict)
			i.lease = model.LeaseID(id)
		case "create_revision":
			i.created, err = takeNumber(j, name, strict)
		case "version":
			i.version, err = takeNumber(j, name, strict)
		default:
			err = j.Skip()
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case i.key == nil:
		return fmt.Errorf("line %d: item %d: key: expected text or base64, found neither", i.line, i.number)
	case i.value == nil:
		return i.fault("value: expected text or base64, found neither")
	}
	if err := model.ValidateKey(i.key); err != nil {
		return fmt.Errorf("line %d: item %d: %w", i.line, i.number, err)
	}
	return nil
}

// takeBytes reads a value from text.OrBase64, and copies it.
func takeBytes(j *text.JSON, name, what string, to *[]byte) error {
	kind, err := j.Kind()
	switch {
	case err != nil:
		return err
	case kind == text.Null:
		return j.Skip()
	case kind != text.String:
		return j.Fault("%s: expected text, found %s", name, kind)
	case *to != nil:
		return j.Fault("the %s occurs twice, as text and in base64", what)
	}
	s, err := j.Text()
	if at := (*text.Error)(nil); errors.As(err, &at) {
		at.Err = fmt.Errorf("%s: %w", what, at.Err)
	}
	if err != nil {
		return err
	}
	if name == what {
		*to = append(make([]byte, 0, len(s)), s...)
		return nil
	}
	*to = make([]byte, base64.StdEncoding.DecodedLen(len(s)))
	n, err := base64.StdEncoding.Strict().Decode(*to, s)
	if err != nil {
		return j.Fault("%s: %w", name, err)
	}
	*to = (*to)[:n]
	return nil
}
