package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRatesAllowOneSecondsWorth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r rates
		passing := func(charges ...charge) (n int) {
			for r.take(charges) == nil {
				n++
			}
			return n
		}
		requests := charge{rateID{user: "ann", group: "kv", perSecond: 3}, 1, 0}
		bytes := rateID{user: "ann", perSecond: 1000}
		require.Equal(t, 2, passing(requests, charge{bytes, 500, 0}))
		require.Equal(t, 1, passing(requests), "a refused request took nothing")
		time.Sleep(time.Minute)
		require.Equal(t, 3, passing(requests))

		require.Equal(t, 1, passing(charge{bytes, 5000, 0}), "a large write overdraws")
		time.Sleep(4 * time.Second)
		require.Zero(t, passing(charge{bytes, 100, 0}))
		time.Sleep(time.Second)
		require.Equal(t, 10, passing(charge{bytes, 100, 0}))

		time.Sleep(time.Second)
		require.Equal(t, 1, passing(charge{bytes, 5000, 0}))
		require.Equal(t, 1, passing(charge{bytes, 5000, 5000}), "the rest of the same write")
	})
}
