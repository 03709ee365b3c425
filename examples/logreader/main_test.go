package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestASecondRunContinuesAfterTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{
			Configure: func(_ int, opts *kv.HostOptions) { opts.Groups[1].Name = logName },
		})
		for range 2 {
			var out strings.Builder
			require.NoError(t, run([]*kv.Store{c.Store(0), c.Store(1), c.Store(2)}, &out))
			require.Equal(t,
				"consumed created\nconsumed paid\nconsumed shipped\nstopped the leader\nconsumed delivered\n",
				out.String())
			for i := range 3 {
				c.Restart(i)
			}
		}
	})
}
