package streamindex

import (
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

var errTrimmed = errors.New("trimmed")

// memoryLog is a log that holds one stream, and remembers all its rows.
type memoryLog struct {
	bytes        []byte
	base         raft.Position
	peeks, reads int

	stream Stream
	all    []Found
	end    Mark
}

func (l *memoryLog) Peek(dst []byte, pos raft.Position) bool {
	l.peeks++
	return pos >= l.base && copy(dst, l.bytes[pos:]) == len(dst)
}

func (l *memoryLog) ReadAt(pos raft.Position, length int) ([]byte, error) {
	if l.reads++; pos < l.base {
		return nil, errTrimmed
	}
	return l.bytes[pos:][:length], nil
}

func (l *memoryLog) write(b []byte) Extent {
	e := ExtentOf(raft.Position(len(l.bytes)), b)
	l.bytes = append(l.bytes, b...)
	return e
}

func (l *memoryLog) append(message []byte, elapsed int64) {
	n := l.end.Offset
	row := Row{Extent: l.write(message), Entry: raft.Index(n/2 + 1), Revision: n/2 + 5, Time: l.end.Time + elapsed}
	l.stream.Pending, l.all = append(l.stream.Pending, row), append(l.all, Found{Row: row, Before: l.end})
	l.end = l.end.After(row)
}

// index moves n pending rows into a block.
func (l *memoryLog) index(n int) {
	s := l.stream
	l.stream = Stream{Tree: s.Add(l.write(s.AppendBlock(nil, s.Pending[:n])), s.Pending[:n]), Pending: s.Pending[n:]}
}

// find returns the first message at or after target, or the zero value.
func (l *memoryLog) find(target Target) (found Found, err error) {
	err = l.stream.Walk(l, target, func(f Found) bool {
		found = f
		return false
	})
	return found, err
}

// decodeRows is the inverse of AppendRows.
func decodeRows(b []byte) (rows []Row, err error) {
	d := newDecoder(b)
	for r := (Row{}); d.more(); rows = append(rows, r) {
		d.row(&r)
	}
	return rows, d.damage()
}

func TestSearchesAgreeWithAScanWhileTheLogIsTrimmed(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l, first, blocks := &memoryLog{}, uint64(0), uint(0)
	for step := range 600 {
		for range 1 + random.IntN(4) {
			l.append(fmt.Append(nil, random.IntN(2000)), random.Int64N(3))
		}
		l.index(1 + random.IntN(len(l.stream.Pending)))
		blocks++
		if step%50 == 49 {
			if first += random.Uint64N(l.end.Offset-first) / 2; step == 99 {
				first = l.end.Offset - 1
			}
			l.base = l.all[first].Position
		}
		require.LessOrEqual(t, len(l.stream.Links), bits.Len(blocks))
		require.Equal(t, l.end.Offset, l.stream.Next())

		for _, target := range []Target{
			{Offset: first + random.Uint64N(l.end.Offset-first+2)},
			{Offset: first, Time: random.Int64N(l.end.Time + 2)},
		} {
			var want Found
			i := slices.IndexFunc(l.all, func(f Found) bool {
				return f.Before.Offset >= target.Offset && f.Time >= target.Time
			})
			if i >= 0 {
				want = l.all[i]
			}
			l.peeks = 0
			found, err := l.find(target)
			require.NoError(t, err)
			require.Equal(t, want, found, "%+v", target)
			require.LessOrEqual(t, l.peeks, bits.Len(blocks))
		}
	}
	var walked []Found
	require.NoError(t, l.stream.Walk(l, Target{Offset: first}, func(f Found) bool {
		walked = append(walked, f)
		return true
	}))
	require.Equal(t, l.all[first:], walked)
	require.Zero(t, l.reads)
}

func TestASearchReportsATrimmedOrDamagedBlock(t *testing.T) {
	l := &memoryLog{}
	for range 4 {
		l.append([]byte("message"), 1)
		l.index(1)
	}
	l.bytes[l.all[1].end()] ^= 1
	_, err := l.find(Target{Offset: 1})
	require.ErrorIs(t, err, ErrDamaged)
	l.base = l.all[2].Position
	_, err = l.find(Target{Offset: 1})
	require.ErrorIs(t, err, errTrimmed)
	found, err := l.find(Target{Offset: 2})
	require.NoError(t, err)
	require.Equal(t, l.all[2], found)
}

func FuzzDecode(f *testing.F) {
	l := &memoryLog{}
	for range 4 {
		l.append([]byte("one"), 1<<40)
		l.append([]byte("two"), 0)
		f.Add(l.stream.AppendBlock(nil, l.stream.Pending))
		l.index(2)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		tree, rest, err := DecodeTree(b)
		var rows []Row
		if err == nil {
			rows, err = decodeRows(rest)
		}
		if err != nil {
			require.ErrorIs(t, err, ErrDamaged)
			return
		}
		encoded := AppendRows(AppendTree(nil, tree), rows)
		require.LessOrEqual(t, len(encoded), MaxTreeBytes+len(rows)*MaxRowBytes)
		sameTree, rest, err := DecodeTree(encoded)
		require.NoError(t, err)
		sameRows, err := decodeRows(rest)
		require.NoError(t, err)
		require.Equal(t, tree, sameTree)
		require.Equal(t, rows, sameRows)
	})
}
