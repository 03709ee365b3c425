package streamindex

import (
	"bytes"
	"slices"
	"sync"
)

const (
	// scratchBytes is how much of the log is buffered at once. It fits a processor's cache.
	scratchBytes = 256 << 10
	// maxGap is the most that is read between two messages, because another read would cost more.
	maxGap = 4 << 10
)

var scratch = sync.Pool{New: func() any { return new([scratchBytes]byte) }}

// Messages returns the verified bytes of the messages of consecutive rows of a stream. The
// caller owns them, and they are not adjacent to any other bytes of the log. Messages that are near
// each other take one read. The errors are those of Stream.Walk.
func Messages(log Log, rows []Row) ([][]byte, error) {
	buf := scratch.Get().(*[scratchBytes]byte)
	defer scratch.Put(buf)
	messages := make([][]byte, 0, len(rows))
	for len(messages) < len(rows) {
		rest := rows[len(messages):]
		if rest[0].Length > scratchBytes {
			b := make([]byte, rest[0].Length)
			if err := load(log, b, rest[0].Extent); err != nil {
				return nil, err
			}
			messages = append(messages, b)
			continue
		}
		buffered, err := Fill(log, buf[:], rest, messages[len(messages):])
		if err != nil {
			return nil, err
		}
		own := slices.Clip(bytes.Join(buffered, nil))
		for _, b := range buffered {
			messages, own = append(messages, own[:len(b):len(b)]), own[len(b):]
		}
	}
	return messages, nil
}

// Fill is like Messages, but reads only the messages that fit into buf, and appends them to messages.
// Other bytes of the log may lie between them in buf.
func Fill(log Log, buf []byte, rows []Row, messages [][]byte) ([][]byte, error) {
	for len(rows) > 0 && int(rows[0].Length) <= len(buf) {
		run := rows[:runLength(rows, min(len(buf), scratchBytes))]
		start, size := run[0].Position, run[len(run)-1].end()-run[0].Position
		read := log.Peek(buf[:size], start) // It fails for a run that crosses the end of a segment.
		for i := range run {
			e := run[i].Extent
			b := slices.Clip(buf[e.Position-start : e.end()-start])
			if !read || !e.matches(b) {
				if err := load(log, b, e); err != nil {
					return nil, err
				}
			}
			messages = append(messages, b)
		}
		rows, buf = rows[len(run):], buf[size:]
	}
	return messages, nil
}

// runLength returns how many of rows to read at once, within limit bytes. It is at least 1.
func runLength(rows []Row, limit int) int {
	n := 1
	for n < len(rows) && rows[n].Position-rows[n-1].end() <= maxGap && int(rows[n].end()-rows[0].Position) <= limit {
		n++
	}
	return n
}
