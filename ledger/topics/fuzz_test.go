package topics

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// sampleFile returns a file with the given number of queues, and of messages in each.
func sampleFile(queues, messages int) []byte {
	h := head{version: 7, before: ledger.Tip{ID: raft.EntryID{Index: 9, Term: 2}, Checksum: 5},
		last: ledger.Tip{ID: raft.EntryID{Index: 9000, Term: 3}, End: 1 << 20, Checksum: 6, Time: 70}}
	var held []storedQueue
	var keys []keyRow
	for n := range queues {
		s := storedQueue{q: &queue{id: Queue{fmt.Sprint("topic", n), int32(n)}}}
		for i := range messages {
			r := row{
				offset: int64(3 * i), position: raft.Position(64 + 128*(n+queues*i)),
				time: int64(i), length: uint32(i), checksum: uint32(7 * i),
			}
			s.rows = append(s.rows, r)
			keys = append(keys, keyRow{
				hash: hashKey(s.q.id.Topic, fmt.Sprint(i%5)), position: r.position, offset: r.offset, queue: int32(n),
			})
		}
		held = append(held, s)
	}
	return new(part).encode(&h, held, keys)
}

// FuzzFile opens index files and reads all of them. What can be read is encoded to the same bytes.
func FuzzFile(f *testing.F) {
	f.Add(sampleFile(0, 0))
	f.Add(sampleFile(1, 1))
	f.Add(sampleFile(3, 60))
	f.Fuzz(func(t *testing.T, b []byte) {
		readFile(t, b)
		b = soundCopy(b)
		if h, c, ok := readFile(t, b); ok {
			require.True(t, bytes.Equal(b, new(part).encode(h, c.held, c.keys)), "a file of %d bytes is encoded to others", len(b))
		}
	})
}

// contents are the rows of a file.
type contents struct {
	held []storedQueue
	keys []keyRow
}

// readFile reads a file as an index does; ok is false when something in it is refused, or not as an
// index would write it.
func readFile(t *testing.T, b []byte) (h *head, c contents, ok bool) {
	d := disk.New(1)
	file, err := d.Create("file")
	require.NoError(t, err)
	_, err = file.WriteAt(b, 0)
	require.NoError(t, err)
	p, h, err := openPart(d, "file")
	if err != nil {
		return nil, c, false
	}
	ok = true
	var pages pages
	n := uint64(0)
	for _, q := range h.queues {
		s := storedQueue{q: &queue{id: q.id}}
		for range q.count {
			r, err := pages.message(p, n)
			if err != nil {
				return nil, c, false
			}
			s.rows = append(s.rows, r)
			n++
		}
		ok = ok && s.rows[0].offset == q.first && s.rows[len(s.rows)-1].offset+1 == q.next
		c.held = append(c.held, s)
	}
	for n := range p.keys {
		k, err := pages.key(p, n)
		if err != nil {
			return nil, c, false
		}
		ok = ok && (n == 0 || compareKeys(c.keys[n-1], k) <= 0)
		c.keys = append(c.keys, k)
	}
	return h, c, ok
}

// soundCopy corrects the checksums of a file, and what has to be zero in it.
func soundCopy(b []byte) []byte {
	b = append([]byte(nil), b...)
	n, err := headLength(b)
	if err != nil || n > len(b) {
		return b
	}
	seed := crc32.Checksum(b[:n-4], castagnoli)
	binary.LittleEndian.PutUint32(b[n-4:], seed)
	h, _, err := decodeHead(b[:n])
	if err != nil {
		return b
	}
	pages := min(len(b), (n+pageSize-1)&^(pageSize-1))
	clear(b[n:pages])
	for area, rows := range []uint64{h.rows(), uint64(h.keys)} {
		for ; rows > 0 && len(b)-pages >= pageSize; pages += pageSize {
			page := b[pages : pages+pageSize]
			used := min(rows, rowsPerPage)
			rows -= used
			clear(page[used*rowSize:])
			for n := range int(used) * area { // keys end with zeros
				clear(page[(n+1)*rowSize-4 : (n+1)*rowSize])
			}
			binary.LittleEndian.PutUint32(page[pageCRCAt:], crc32.Update(seed, castagnoli, page[:pageCRCAt]))
		}
	}
	return b
}
