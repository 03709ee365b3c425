package data

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// valueFormat is the flag --msgpack.
type valueFormat struct{ msgpack bool }

func (f *valueFormat) define(flags *flag.FlagSet) {
	flags.BoolVar(&f.msgpack, "msgpack", false,
		"print MessagePack values as JSON, within the limits in docs/reference/limits.md; "+
			"a value that is a single printable ASCII character is not decoded, because it could be plain text")
}

// itemJSON is an item as -o json prints it. With --msgpack, Decoded replaces the value.
type itemJSON struct {
	backup.Item
	Decoded json.RawMessage `json:"value_json,omitempty"`
}

// decode returns a value as JSON, or nil if it is to be printed as usual. A listing must not stop
// at a value that is not MessagePack, because most prefixes also have keys of other kinds.
func (f valueFormat) decode(value []byte) []byte {
	if !f.msgpack {
		return nil
	}
	decoded, _ := msgpackJSON(value)
	return decoded
}

// msgpackJSON converts a MessagePack value. It refuses a single printable character, which is also
// the encoding of a small integer: a counter of 5 must not be printed as 53.
func msgpackJSON(value []byte) ([]byte, error) {
	if len(value) == 1 && value[0] >= ' ' && value[0] <= '~' {
		return nil, fmt.Errorf("it is either the text %q or the MessagePack number %d", value, value[0])
	}
	return msgpackscan.JSON(value)
}

// onLine returns a value for a line of a listing.
func (f valueFormat) onLine(value []byte) string {
	if decoded := f.decode(value); decoded != nil {
		return string(decoded)
	}
	return text.OnLine(value)
}

func (f valueFormat) item(item model.Item, withValue bool) itemJSON {
	var decoded []byte
	if withValue {
		decoded = f.decode(item.Value)
	}
	return itemJSON{backup.NewItem(item, withValue && decoded == nil), decoded}
}

// output.WriteJSON does not indent decoded values: that would multiply the size of deeply nested ones.
func (f valueFormat) writeJSON(w io.Writer, v any) error {
	if f.msgpack {
		return output.WriteJSONLine(w, v)
	}
	return output.WriteJSON(w, v)
}

// printGet prints the result of a get. With --msgpack, any other value is an error.
func (f valueFormat) printGet(w io.Writer, out output.Format, r model.GetResult) error {
	var decoded []byte
	if f.msgpack {
		var err error
		if decoded, err = msgpackJSON(r.Item.Value); err != nil {
			return fmt.Errorf("%s: cannot print the value as JSON: %w; omit --msgpack", briefKey(r.Item.Key), err)
		}
	}
	switch {
	case out == output.JSON:
		return f.writeJSON(w, struct {
			itemJSON
			Revision uint64 `json:"revision"`
			Applied  uint64 `json:"applied"`
		}{itemJSON{backup.NewItem(r.Item, !f.msgpack), decoded}, uint64(r.Revision), uint64(r.Applied)})
	case f.msgpack:
		_, err := fmt.Fprintf(w, "%s\n", decoded)
		return err
	}
	return output.Raw(w, r.Item.Value)
}
