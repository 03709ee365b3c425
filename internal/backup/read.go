package backup

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// readItem is an item of a backup. number counts from 1.
type readItem struct {
	key, value []byte
	number     uint64
	line       int
}

func (i *readItem) size() int { return len(i.key) + len(i.value) }

// fault is an error about the item.
func (i *readItem) fault(format string, args ...any) error {
	return fmt.Errorf("line %d: item %d, key %s: %w", i.line, i.number, text.OnLine(i.key), fmt.Errorf(format, args...))
}

// maxText bounds a text in a backup: the largest entry that a group takes, 16 MiB, in base64.
const maxText = (16<<20 + 2) / 3 * 4

// errNotWhole is what is wrong with a backup that was cut off.
var errNotWhole = errors.New("the backup is not complete")

// parsedExtras are the Extras of a backup that was read.
type parsedExtras struct {
	// withAccess is set by the caller to request access, the changes that create the users, roles,
	// tokens and quotas.
	withAccess     bool
	access         []access.Change
	streamsOmitted bool
}

// read reads what Write or range -o json wrote, item by item: it may be larger than memory.
// It fails unless all of it is there. It fills in extras.
func read(in io.Reader, visit func(readItem) error, extras *parsedExtras) (*text.Reader, error) {
	whole := newSealed(in)
	r := text.NewReader(whole)
	j := text.NewJSON(r, maxText)
	kind, err := j.Kind()
	if err == nil && kind != text.Object {
		err = j.Fault("found %s", kind)
	}
	if err != nil && !errors.Is(err, text.ErrEnd) {
		return r, fmt.Errorf("expected what ledgerkv backup or ledgerkv range -o json prints: %w", err)
	}
	found, count, more := uint64(0), "", ""
	if err == nil {
		err = j.Members(func(name string) (err error) {
			switch {
			case name == "items":
				return readItems(j, r, func(item readItem) error { found = item.number; return visit(item) })
			case name == "access" && extras.withAccess:
				extras.access, err = readAccess(j)
			case name == "streams_omitted":
				var omitted string
				omitted, err = takeWord(j, name, text.Bool)
				extras.streamsOmitted = omitted == "true"
			case name == "count":
				if count, err = takeWord(j, name, text.Number); err == nil && strings.ContainsAny(count, ".eE") {
					err = j.Fault("count: expected a whole number, found %s", count)
				}
			case name == "more":
				more, err = takeWord(j, name, text.Bool)
			default:
				err = j.Skip()
			}
			return err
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
		return r, fmt.Errorf("%w: it ends in the middle: %w", errNotWhole, err)
	case err != nil:
		return r, err
	case count == "":
		return r, fmt.Errorf("%w: it has no count of its keys", errNotWhole)
	case count != strconv.FormatUint(found, 10):
		return r, fmt.Errorf("%w: expected %s keys, found %d", errNotWhole, count, found)
	case more == "true":
		return r, fmt.Errorf("%w: it has only the first keys of a range", errNotWhole)
	}
	return r, nil
}

func readItems(j *text.JSON, r *text.Reader, visit func(readItem) error) error {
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
		item := readItem{number: number, line: r.Place().Line}
		if err := item.read(j); err != nil {
			return err
		}
		return visit(item)
	})
}

// takeWord takes a value of a kind that stands without quotes.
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

// read takes an item.
func (i *readItem) read(j *text.JSON) error {
	err := j.Members(func(name string) (err error) {
		switch name {
		case "key", "key_base64":
			err = takeBytes(j, name, "key", &i.key)
		case "value", "value_base64":
			err = takeBytes(j, name, "value", &i.value)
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

// takeBytes takes what textOrBase64 gave, into memory of its own.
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
		return j.Fault("the %s is there twice, as text and in base64", what)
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
