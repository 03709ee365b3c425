package input

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// Limit is the largest argument that a group with default settings stores.
type Limit struct {
	name string
	most int
}

// The limits of values, stream messages and log entries.
var (
	ValueLimit = Limit{"value", kvlimit.MaxValueBytes}
	BodyLimit  = Limit{"body", kvlimit.MaxValueBytes}
	EntryLimit = Limit{"entry", client.MaxRequestBytes}
)

// tooLarge returns the error for standard input that exceeds MaxBytes.
func (s Limit) tooLarge() error {
	return &client.InvalidError{Field: s.name, Err: client.ErrTooLarge,
		Problem: fmt.Sprintf("expected at most %d bytes, found more than %d on standard input", s.most, MaxBytes)}
}

// WarnHiddenCharacters warns of invisible characters in arguments that were just stored, as they
// may be unintended.
func WarnHiddenCharacters(call *cli.Call, names ...string) {
	for i, name := range names {
		if err := text.Hidden(call.Args[i]); err != nil {
			fmt.Fprintf(call.Err, "%s was stored as it was given; is that intended? %v\n", name, err)
		}
	}
}

// MaxBytes bounds what is read from standard input as one value.
const MaxBytes = client.MaxRequestBytes

// Reader returns a reader of standard input that fails once ctx is done. A read from a terminal or a
// pipe can't be interrupted, so it runs in a goroutine, which ends with the program.
func Reader(ctx context.Context, call *cli.Call) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(w, call.In)
		w.CloseWithError(err)
	}()
	return r
}

// Argument returns an argument's bytes. For "-" it reads standard input, up to the size that can be
// stored.
func Argument(ctx context.Context, call *cli.Call, text string, is Limit) ([]byte, error) {
	if text != "-" {
		return []byte(text), nil
	}
	b, err := io.ReadAll(io.LimitReader(Reader(ctx, call), MaxBytes+1))
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	if len(b) > MaxBytes {
		return nil, is.tooLarge()
	}
	return b, nil
}

// Arguments calls Argument for each text. Standard input can be read only once.
func Arguments(ctx context.Context, call *cli.Call, texts []string, is Limit) (values [][]byte, err error) {
	if i := slices.Index(texts, "-"); i >= 0 && slices.Contains(texts[i+1:], "-") {
		return nil, cli.Misuse("expected at most one - for standard input, found several")
	}
	for _, text := range texts {
		value, err := Argument(ctx, call, text, is)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}
