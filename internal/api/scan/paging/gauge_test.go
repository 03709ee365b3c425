package paging

import (
	"errors"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestOnlyALargeResultThatFillsTheLimitIsRefused(t *testing.T) {
	for _, test := range []struct {
		limit int64
		bytes int
		want  error
	}{
		{limit: 1 << 20, bytes: kvlimit.MaxTxnReadBytes},
		{limit: 1 << 20, bytes: 2 * smallResult, want: model.ErrTooLarge},
		{limit: 1 << 40, bytes: 2 * smallResult},
		{limit: 0, bytes: 1 << 30},
	} {
		g := Gauge{checked: 1, limit: test.limit}
		if err := g.Add(1, test.bytes); !errors.Is(err, test.want) {
			t.Errorf("%+v: found %v", test, err)
		}
	}
}
