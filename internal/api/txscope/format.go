package txscope

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

type formatKey struct{}

// EntryFormat returns the active entry format of a store, or 0 if db doesn't tell. A model.DB can't get a method for
// that, so the question passes through the program's wrappers in the context of a Range over key.
func EntryFormat(ctx context.Context, db model.DB, key []byte) (format uint32, _ error) {
	opts := model.RangeOptions{From: key, To: append(key[:len(key):len(key)], 0), CountOnly: true}
	_, err := db.Range(context.WithValue(ctx, formatKey{}, &format), opts)
	return format, err
}

// FormatWanted returns where a Range has to put its store's entry format, or nil.
func FormatWanted(ctx context.Context) *uint32 {
	format, _ := ctx.Value(formatKey{}).(*uint32)
	return format
}
