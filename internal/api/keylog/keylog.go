package keylog

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Mark is embedded in an error whose text may quote keys.
type Mark struct{}

func (Mark) quotesKeys() {}

type quoting interface {
	error
	quotesKeys()
}

type marked struct {
	error
	Mark
}

// Unwrap returns the error of fmt.Errorf.
func (e *marked) Unwrap() error { return e.error }

// Errorf is fmt.Errorf for a text that may quote keys.
func Errorf(format string, args ...any) error { return &marked{error: fmt.Errorf(format, args...)} }

// Err returns the attribute "err" of a log line. If err wraps an error that quotes keys, the value is its text after
// [Cut]. Other errors stay as they are, because their quotes are the application's. err may be from the user's code.
func Err(err error) slog.Attr {
	if err == nil {
		return slog.Any("err", nil)
	}
	safe := fault.Contain(err)
	_, quotes := errors.AsType[quoting](safe)
	_, invalid := errors.AsType[*model.InvalidError](safe)
	if quotes || invalid {
		return slog.String("err", Cut(safe.Error()))
	}
	return slog.Any("err", fault.LogValue(err))
}

// Cut shortens each quoted part of a text as logging.ShortKey does.
func Cut(text string) string {
	var out strings.Builder
	for {
		start := strings.IndexByte(text, '"')
		if start < 0 {
			return out.String() + text
		}
		out.WriteString(text[:start])
		quoted, err := strconv.QuotedPrefix(text[start:])
		if err != nil { // A stored error may have been truncated within a key.
			return out.String() + `"...`
		}
		key, _ := strconv.Unquote(quoted)
		out.WriteString(strconv.Quote(logging.ShortKey(key)))
		text = text[start+len(quoted):]
	}
}
