package topics

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A file (docs/internals/format/log.md, "Topic index file") is a head, padded to a page boundary, then pages of
// rows, then pages of keys.
const (
	fileMagic   = "LKVTOP\x00\x02"
	headFixed   = 80
	pageSize    = 4096
	rowSize     = 32
	rowsPerPage = 127
	pageCRCAt   = pageSize - 4
	// minQueueSize is the size in the head of a queue with a one-byte topic.
	minQueueSize = 1 + 1 + 4 + 4 + 8 + 8
	fileSuffix   = ".topics"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// keyRow is a key of a message.
type keyRow struct {
	hash     uint64 // of topic and key
	position raft.Position
	offset   int64
	queue    int32
}

// compareKeys orders keys as they are in a file: by hash, and then in log order.
func compareKeys(a, b keyRow) int {
	return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.position, b.position))
}

// hashKey is FNV-1a over the topic, a zero byte and the key. Different keys have the same hash
// about once in 10^19 pairs.
func hashKey[T, K string | []byte](topic T, key K) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(topic) {
		h = (h ^ uint64(topic[i])) * 1099511628211
	}
	h *= 1099511628211
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 1099511628211
	}
	return h
}

// head is the header of an index file.
type head struct {
	// version is Options.Version.
	version uint32
	// before is the entry before the first one that the file covers, last the last one. Of before only
	// ID and Checksum are kept.
	before, last ledger.Tip
	keys         uint32
	// queues are ascending by topic and number.
	queues []headQueue
}

// headQueue is a queue in a file. Its rows follow those of the previous queue. The topic is a
// substring of a string that holds the whole head.
type headQueue struct {
	id    Queue
	count uint32
	// first is the offset of the first message, next one above that of the last.
	first, next int64
}

// rows counts the rows of all queues.
func (h *head) rows() (n uint64) {
	for i := range h.queues {
		n += uint64(h.queues[i].count)
	}
	return n
}

// pagesFor returns the number of pages that n rows take.
func pagesFor(n uint64) int64 { return int64((n + rowsPerPage - 1) / rowsPerPage) }

// encode returns the head, padded to a page boundary, and its CRC, which seeds the CRCs of the pages.
func (h *head) encode() (b []byte, crc uint32) {
	le := binary.LittleEndian
	b = make([]byte, 0, headFixed+32*len(h.queues)+pageSize)
	b = append(b, fileMagic...)
	b = le.AppendUint32(b, 0) // the head's length
	b = le.AppendUint32(b, h.version)
	b = appendEntry(b, h.before)
	b = appendEntry(b, h.last)
	b = le.AppendUint64(b, uint64(h.last.End))
	b = le.AppendUint64(b, uint64(h.last.Time))
	b = le.AppendUint32(b, h.keys)
	b = le.AppendUint32(b, uint32(len(h.queues)))
	for _, q := range h.queues {
		b = append(b, byte(len(q.id.Topic)))
		b = append(b, q.id.Topic...)
		b = le.AppendUint32(b, uint32(q.id.ID))
		b = le.AppendUint32(b, q.count)
		b = le.AppendUint64(b, uint64(q.first))
		b = le.AppendUint64(b, uint64(q.next))
	}
	le.PutUint32(b[8:], uint32(len(b)+4))
	crc = crc32.Checksum(b, castagnoli)
	b = le.AppendUint32(b, crc)
	return append(b, make([]byte, -len(b)&(pageSize-1))...), crc
}

func appendEntry(b []byte, t ledger.Tip) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(t.ID.Index))
	b = binary.LittleEndian.AppendUint64(b, uint64(t.ID.Term))
	return binary.LittleEndian.AppendUint32(b, t.Checksum)
}

func readEntry(b []byte) ledger.Tip {
	le := binary.LittleEndian
	return ledger.Tip{
		ID:       raft.EntryID{Index: raft.Index(le.Uint64(b)), Term: raft.Term(le.Uint64(b[8:]))},
		Checksum: le.Uint32(b[16:]),
	}
}

// headLength reads a head's length from its first bytes.
func headLength(b []byte) (int, error) {
	if len(b) < headFixed || string(b[:len(fileMagic)-1]) != fileMagic[:len(fileMagic)-1] {
		return 0, errors.New("it is not an index file")
	}
	if v := b[len(fileMagic)-1]; v != fileMagic[len(fileMagic)-1] {
		return 0, fmt.Errorf("its format is %d, expected %d", v, fileMagic[len(fileMagic)-1])
	}
	n := binary.LittleEndian.Uint32(b[8:])
	if n < headFixed+4 || n > 1<<30 {
		return 0, fmt.Errorf("its head has %d bytes", n)
	}
	return int(n), nil
}

// decodeHead is the reverse of encode. b has the length that headLength returns.
func decodeHead(b []byte) (h head, crc uint32, err error) {
	le := binary.LittleEndian
	end := len(b) - 4
	if crc = crc32.Checksum(b[:end], castagnoli); crc != le.Uint32(b[end:]) {
		return h, 0, errors.New("the checksum of its head is wrong")
	}
	h.version, h.before, h.last = le.Uint32(b[12:]), readEntry(b[16:]), readEntry(b[36:])
	h.last.End, h.last.Time = raft.Position(le.Uint64(b[56:])), int64(le.Uint64(b[64:]))
	h.keys = le.Uint32(b[72:])
	n := le.Uint32(b[76:])
	if h.last.ID.Index <= h.before.ID.Index || uint64(n)*minQueueSize > uint64(end-headFixed) {
		return h, 0, fmt.Errorf("it covers entries %v to %v and has %d queues in a head of %d bytes",
			h.before.ID, h.last.ID, n, len(b))
	}
	h.queues = make([]headQueue, 0, n)
	at, names := headFixed, string(b) // one string for all topics
	for len(h.queues) < int(n) {
		q, size := decodeQueue(b[at:end], names[at:])
		if size == 0 || (len(h.queues) > 0 && compareQueues(h.queues[len(h.queues)-1].id, q.id) >= 0) {
			return h, 0, fmt.Errorf("queue %d of %d is malformed", len(h.queues), n)
		}
		h.queues = append(h.queues, q)
		at += size
	}
	if at != end {
		return h, 0, fmt.Errorf("its head has %d bytes too many", end-at)
	}
	return h, crc, nil
}

// decodeQueue returns the first queue in b and its size, which is 0 if there is none. text holds
// the same bytes as b.
func decodeQueue(b []byte, text string) (q headQueue, size int) {
	if len(b) < minQueueSize || b[0] == 0 || len(b) < minQueueSize-1+int(b[0]) {
		return q, 0
	}
	le := binary.LittleEndian
	topic, rest := text[1:1+int(b[0])], b[1+int(b[0]):]
	q = headQueue{
		id:    Queue{topic, int32(le.Uint32(rest))},
		count: le.Uint32(rest[4:]),
		first: int64(le.Uint64(rest[8:])),
		next:  int64(le.Uint64(rest[16:])),
	}
	if q.id.ID < 0 || q.count == 0 || q.first < 0 || q.next <= q.first {
		return q, 0
	}
	return q, minQueueSize - 1 + len(topic)
}

func compareQueues(a, b Queue) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
}

// pageWriter fills pages with rows.
type pageWriter struct {
	b    []byte
	seed uint32
	n    int // rows in the last page
}

// next returns the buffer for the next row.
func (w *pageWriter) next() []byte {
	if w.n == rowsPerPage {
		w.seal()
	}
	if w.n == 0 {
		w.b = append(w.b, make([]byte, pageSize)...)
	}
	w.n++
	return w.b[len(w.b)-pageSize+(w.n-1)*rowSize:][:rowSize]
}

// seal ends the last page.
func (w *pageWriter) seal() {
	if w.n > 0 {
		page := w.b[len(w.b)-pageSize:]
		binary.LittleEndian.PutUint32(page[pageCRCAt:], crc32.Update(w.seed, castagnoli, page[:pageCRCAt]))
		w.n = 0
	}
}

// checkPage reports whether a page's checksum is valid.
func checkPage(seed uint32, page *[pageSize]byte) bool {
	return binary.LittleEndian.Uint32(page[pageCRCAt:]) == crc32.Update(seed, castagnoli, page[:pageCRCAt])
}

func (r *row) put(b []byte) {
	le := binary.LittleEndian
	le.PutUint64(b, uint64(r.offset))
	le.PutUint64(b[8:], uint64(r.position))
	le.PutUint64(b[16:], uint64(r.time))
	le.PutUint32(b[24:], r.length)
	le.PutUint32(b[28:], r.checksum)
}

func decodeRow(b []byte) row {
	le := binary.LittleEndian
	return row{
		offset:   int64(le.Uint64(b)),
		position: raft.Position(le.Uint64(b[8:])),
		time:     int64(le.Uint64(b[16:])),
		length:   le.Uint32(b[24:]),
		checksum: le.Uint32(b[28:]),
	}
}

func (k *keyRow) put(b []byte) {
	le := binary.LittleEndian
	le.PutUint64(b, k.hash)
	le.PutUint64(b[8:], uint64(k.position))
	le.PutUint64(b[16:], uint64(k.offset))
	le.PutUint32(b[24:], uint32(k.queue))
}

func decodeKey(b []byte) keyRow {
	le := binary.LittleEndian
	return keyRow{
		hash:     le.Uint64(b),
		position: raft.Position(le.Uint64(b[8:])),
		offset:   int64(le.Uint64(b[16:])),
		queue:    int32(le.Uint32(b[24:])),
	}
}

// fileName is the name of an index file: the range of entries that it covers.
type fileName struct{ first, last raft.Index }

func (n fileName) String() string {
	return fmt.Sprintf("%016x-%016x"+fileSuffix, uint64(n.first), uint64(n.last))
}

// parseFileName parses a name, and reports whether it is that of an index file.
func parseFileName(s string) (n fileName, ok bool) {
	first, last, found := strings.Cut(strings.TrimSuffix(s, fileSuffix), "-")
	a, err1 := strconv.ParseUint(first, 16, 64)
	b, err2 := strconv.ParseUint(last, 16, 64)
	n = fileName{raft.Index(a), raft.Index(b)}
	return n, found && err1 == nil && err2 == nil && n.String() == s && n.first > 0 && n.first <= n.last
}
