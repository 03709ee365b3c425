package output

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// Format is the value of the flag -o.
type Format string

// The formats.
const (
	Text Format = "text"
	JSON Format = "json"
)

// String returns the format's name.
func (f *Format) String() string { return string(*f) }

// Set parses a format's name.
func (f *Format) Set(s string) error {
	if s != string(Text) && s != string(JSON) {
		return fmt.Errorf("expected text or json")
	}
	*f = Format(s)
	return nil
}

// Define declares the flag.
func (f *Format) Define(flags *flag.FlagSet) {
	*f = Text
	flags.Var(f, "o", "output `format`: text or json")
}

// WriteJSON prints one JSON value in ASCII, on lines of its own.
func WriteJSON(w io.Writer, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = text.ASCIIWriter{To: w}.Write(append(b, '\n'))
	return err
}

// WriteJSONLine prints one JSON value in ASCII, on one line, for streams.
func WriteJSONLine(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = text.ASCIIWriter{To: w}.Write(append(b, '\n'))
	return err
}

// Raw prints b unchanged. On a terminal it adds a newline, so that the prompt starts on a new line.
func Raw(w io.Writer, b []byte) error {
	if _, err := w.Write(b); err != nil {
		return err
	}
	if IsTerminal(w) && (len(b) == 0 || b[len(b)-1] != '\n') {
		_, err := io.WriteString(w, "\n")
		return err
	}
	return nil
}

// kindNames are the names of the entry kinds, indexed by their number in the record header.
var kindNames = [...]string{1: "empty", 2: "data", 3: "configuration", 4: "trim", 5: "format"}

// KindName returns the name of an entry kind.
func KindName(kind uint8) string {
	if int(kind) < len(kindNames) && kind > 0 {
		return kindNames[kind]
	}
	return fmt.Sprintf("kind-%d", kind)
}

// OrDash returns s, or a dash if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return text.OnLine([]byte(s))
}
