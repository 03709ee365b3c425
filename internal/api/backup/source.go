package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// source is a backup that is read more than once: first to check it, then to restore it. Input that
// can't be reread is copied to a temporary file.
type source struct {
	name string
	file io.ReadSeeker
	// begin is where the backup begins in the file.
	begin int64
	// pipe is the input of the first pass. It is nil if the file has the backup.
	pipe io.Reader
	// temporary is the file, if this source created it.
	temporary *os.File
	// onChecked is called with each item that check reads.
	onChecked func(model.Item)
}

func newSource(in io.Reader, name string) (*source, error) {
	s := &source{name: name, onChecked: func(model.Item) {}}
	again := true // a device may accept a Seek and ignore it
	if f, ok := in.(*os.File); ok {
		info, err := f.Stat()
		if err == nil && info.IsDir() {
			err = fmt.Errorf("%s is a directory: expected a file", name)
		}
		if err != nil {
			return nil, err
		}
		again = info.Mode().IsRegular()
	}
	if file, ok := in.(io.ReadSeeker); ok && again {
		begin, err := file.Seek(0, io.SeekCurrent)
		s.file, s.begin = file, begin
		return s, err
	}
	f, err := os.CreateTemp("", "ledgerkv-restore-*.tmp")
	if err != nil {
		return nil, s.tempFileError(err)
	}
	_ = os.Remove(f.Name()) // Unix keeps it until it is closed, so nothing is left even after a kill
	s.pipe, s.file, s.temporary = in, f, f
	return s, nil
}

func (s *source) close() {
	if s.temporary != nil {
		_ = s.temporary.Close()           // its content is no longer needed
		_ = os.Remove(s.temporary.Name()) // for systems that can't remove an open file
	}
}

func (s *source) tempFileError(err error) error {
	return fmt.Errorf("piped input is kept in %s until it is checked: %w; "+
		"set TMPDIR to a directory with more space, or restore from a file", os.TempDir(), err)
}

// Write saves data from the pipe in the temporary file.
func (s *source) Write(p []byte) (int, error) {
	n, err := s.temporary.Write(p)
	if err != nil {
		err = s.tempFileError(err)
	}
	return n, err
}

// read reads the backup, from its beginning each time.
func (s *source) read(visit func(readItem) error, extras *parsedExtras) error {
	in := io.Reader(s.file)
	if s.pipe != nil {
		in = io.TeeReader(s.pipe, s)
		s.pipe = nil
	} else if _, err := s.file.Seek(s.begin, io.SeekStart); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	if err := read(in, visit, extras); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return nil
}

// survey is what is known of a backup that was read to its end.
type survey struct {
	items uint64
	// largest is the largest item that is not a waiter or a key of a consumer.
	largest readItem
	// leased is the number of keys with a lease.
	leased uint64
	// consumers are the consumers' records, and consumerKeys is the number of all their keys.
	consumers    []readItem
	consumerKeys uint64
	parked       consumerkeys.Parked
	parsedExtras
}

// isExport reports whether the file may have only some of a store's keys.
func (s *survey) isExport() bool { return s.more != "" || (s.revision == 0 && !s.checksums.announced) }

// check reads the whole backup, and returns an error if anything is wrong with it.
func (s *source) check(ctx context.Context, opts *Options) (survey, error) {
	all := survey{parked: consumerkeys.Parked{}, parsedExtras: parsedExtras{withAccess: opts.Access != nil}}
	used := map[model.LeaseID]bool{}
	var last []byte
	rising, falling := true, true
	err := s.read(func(item readItem) error {
		if order := bytes.Compare(last, item.key); item.number > 1 {
			rising, falling = rising && order < 0, falling && order > 0
		}
		last = item.key
		s.onChecked(model.Item{Key: item.key, Value: item.value, Lease: item.lease})
		waiter := false
		all.items = item.number
		if item.lease != 0 {
			used[item.lease] = true
			all.leased++
			_, waiter = item.queue()
		}
		if consumerkeys.IsRecord(item.key) {
			all.consumers = append(all.consumers, item)
		}
		if consumerkeys.Has(item.key) {
			all.consumerKeys++
			all.parked.Add(model.Item{Key: item.key, Value: item.value})
		} else if !waiter && item.size() > all.largest.size() {
			all.largest = item
		}
		return ctx.Err()
	}, &all.parsedExtras)
	if damage := all.checksums.check(); err == nil && damage != nil && !opts.SkipChecksum {
		err = fmt.Errorf("%s: %w", s.name, damage)
	}
	for id := range used {
		if _, ok := all.leases[id]; err == nil && all.leases != nil && !ok {
			err = fmt.Errorf("%s: a key has the lease %d, which is not among the file's leases", s.name, id)
		}
	}
	if err == nil && !rising && !falling { // The file was assembled by hand.
		err = s.checkDuplicates(ctx, all.items)
	}
	return all, err
}

// keysAtATime bounds the keys that are remembered, which take about 100 bytes each.
const keysAtATime = 1 << 20

// checkDuplicates fails if a key occurs twice, because its value is then ambiguous. It reads the backup
// once for each million keys.
func (s *source) checkDuplicates(ctx context.Context, items uint64) error {
	parts := items/keysAtATime + 1
	for part := range parts {
		seen := map[[sha256.Size]byte]int{}
		if err := s.read(func(item readItem) error {
			sum := sha256.Sum256(item.key)
			if binary.LittleEndian.Uint64(sum[:])%parts != part {
				return ctx.Err()
			}
			if line, twice := seen[sum]; twice {
				return item.fault("the key occurs twice, first in line %d", line)
			}
			seen[sum] = item.line
			return ctx.Err()
		}, new(parsedExtras)); err != nil {
			return err
		}
	}
	return nil
}
