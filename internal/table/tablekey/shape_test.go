package tablekey

import (
	"bytes"
	"cmp"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// golden checks the encoding of key as a row key and as an index value, in both directions.
func golden[T any](t *testing.T, key T, asRowKey, asIndexValue string) {
	t.Helper()
	for open, want := range map[bool]string{true: asRowKey, false: asIndexValue} {
		codec, err := NewCodec[T](open)
		require.NoError(t, err)
		encoded, err := codec.Encode("", key)
		require.NoError(t, err)
		require.Equal(t, want, string(encoded))
		decoded, err := codec.decode(encoded)
		require.NoError(t, err)
		require.Equal(t, key, decoded)
	}
}

// These encodings are stored. Changing one makes existing rows unreachable.
func TestKeyFormat(t *testing.T) {
	type (
		name  string
		stamp time.Time
		inner struct{ N uint8 }
		tuple struct {
			Owner name
			Inner inner
			Title string
		}
	)
	at := time.Date(2026, 1, 2, 3, 4, 5, 60, time.UTC)
	golden(t, "", "", " ")
	golden(t, "a/b c!\x00é", "a/b c!\x00é", "a/b!`c!a!@é ")
	golden(t, name("a b"), "a b", "a!`b ")
	golden(t, []byte{1, 0xff}, "\x01\xff", "!A\xff ")
	golden(t, [2]byte{1, 0xff}, "01ff", "01ff ")
	golden(t, 42, "00000000000000000042", "00000000000000000042 ")
	golden(t, int8(-1), "-9999999999999999999", "-9999999999999999999 ")
	golden(t, int64(math.MinInt64), "-0776627963145224192", "-0776627963145224192 ")
	golden(t, uint64(math.MaxUint64), "18446744073709551615", "18446744073709551615 ")
	golden(t, time.Second, "00000000001000000000", "00000000001000000000 ")
	golden(t, true, "true", "true ")
	golden(t, time.Time{}, "0001-01-01T00:00:00.000000000Z", "0001-01-01T00:00:00.000000000Z ")
	golden(t, stamp(at), "2026-01-02T03:04:05.000000060Z", "2026-01-02T03:04:05.000000060Z ")
	golden(t, tuple{"a b", inner{7}, "c d"}, "a!`b 00000000000000000007 c d", "a!`b 00000000000000000007 c!`d ")
}

type wide struct {
	S  string
	I  int64
	U  uint64
	At time.Time
	OK bool
	A  [1]byte
	B  []byte
}

func (a wide) compare(b wide) int {
	bit := map[bool]int{true: 1}
	return cmp.Or(cmp.Compare(a.S, b.S), cmp.Compare(a.I, b.I), cmp.Compare(a.U, b.U), a.At.Compare(b.At),
		bit[a.OK]-bit[b.OK], bytes.Compare(a.A[:], b.A[:]), bytes.Compare(a.B, b.B))
}

func TestKeysSortLikeTheirValues(t *testing.T) {
	seed := tier.Seed()
	random := rand.New(rand.NewPCG(seed, 0))
	text := func() []byte {
		const alphabet = "\x00\x1f !\"@`a\xff"
		b := make([]byte, random.IntN(4))
		for i := range b {
			b[i] = alphabet[random.IntN(len(alphabet))]
		}
		return b
	}
	changes := []func(*wide){
		func(w *wide) { w.S = string(text()) },
		func(w *wide) { w.I = int64(random.Uint64()) >> random.IntN(64) },
		func(w *wide) { w.U = random.Uint64() >> random.IntN(64) },
		func(w *wide) {
			zone := time.FixedZone("", 3600*random.IntN(12))
			w.At = time.Unix((random.Int64N(3e11)-6e10)>>random.IntN(40), random.Int64N(1e9)).In(zone)
		},
		func(w *wide) { w.OK = random.IntN(2) == 0 },
		func(w *wide) { w.A[0] = byte(random.Uint32()) },
		func(w *wide) { w.B = text() },
	}
	for _, open := range []bool{true, false} {
		codec, err := NewCodec[wide](open)
		require.NoError(t, err)
		var a wide
		for range 5000 {
			b := a // The keys share a random number of leading fields.
			for _, change := range changes[random.IntN(len(changes)):] {
				change(&b)
			}
			x, _ := codec.Encode("", a)
			y, err := codec.Encode("", b)
			require.NoError(t, err)
			require.Equal(t, a.compare(b), bytes.Compare(x, y), "seed %d: %q and %q", seed, x, y)
			decoded, err := codec.decode(y)
			require.NoError(t, err)
			require.Zero(t, b.compare(decoded), "seed %d: %q", seed, y)
			a = b
		}
	}
}

// Any two byte strings that decode sort like their values, and none causes a panic.
func FuzzKeyOrder(f *testing.F) {
	const middle = " -9999999999999999999 00000000000000000007 2026-01-02T03:04:05.000000060Z true 0a "
	f.Add([]byte("a!`b"+middle+"x"), []byte("a"+middle+"y z"))
	codec, _ := NewCodec[wide](true)
	f.Fuzz(func(t *testing.T, x, y []byte) {
		a, errA := codec.decode(x)
		b, errB := codec.decode(y)
		if errA == nil && errB == nil {
			require.Equal(t, bytes.Compare(x, y), a.compare(b))
		}
	})
}

func TestForeignKeysDoNotDecode(t *testing.T) {
	codec, _ := NewCodec[struct {
		S string
		N uint8
	}](true)
	for _, key := range []string{
		"", "a", "a 7", "a 00000000000000000256", "a -9999999999999999999", "a! 00000000000000000001",
		"a 00000000000000000001 ",
	} {
		_, err := codec.decode([]byte(key))
		require.ErrorContains(t, err, "not of type", "%q", key)
	}
}
