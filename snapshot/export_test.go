package snapshot

import (
	"errors"
	"io"
)

// For the external tests.
const MaxChunkBytes = maxChunkBytes

var (
	ErrIdentity = errIdentity
	NewChunk    = newChunk
)

func (s *Store) Identity() Identity { return s.identity }

// Receive is BeginReceive, followed by the whole check of the stored chunks.
func (s *Store) Receive(m Meta) (*Receiver, error) {
	r, err := s.BeginReceive(m)
	for more := err == nil; more; {
		if more, err = r.Check(); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return r, err
}

// Verify reads a whole snapshot.
func (s *Store) Verify(m Meta) error {
	r, err := s.Open(m)
	if err != nil {
		return err
	}
	defer r.Close()
	return r.drain()
}

// drain reads to the end.
func (r *Reader) drain() error {
	for {
		if _, err := r.Next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}
