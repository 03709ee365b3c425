package image

import (
	"crypto/sha256"
	"hash"
	"io"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Hash reads a snapshot's chunks from src until io.EOF and returns the SHA-256 of their bytes. The
// same state has the same hash in every kind of engine. Hash does not close src.
func Hash(src statemachine.ChunkSource) ([sha256.Size]byte, error) {
	sum := sha256.New()
	for {
		chunk, err := src.Next()
		if err == io.EOF {
			return [sha256.Size]byte(sum.Sum(nil)), nil
		}
		if err != nil {
			return [sha256.Size]byte{}, err
		}
		sum.Write(chunk)
	}
}

// hashBatchBytes is how much a backgroundHash collects before it starts a goroutine. Hashing it takes
// much longer than waking a processor does.
const hashBatchBytes = 4 << 20

// backgroundHash computes a hash concurrently with its caller. Without hardware support, SHA-256
// takes longer than reading and restoring a snapshot together.
//
// It hashes copies, one batch at a time, on a goroutine that ends with the batch. So it can be
// abandoned at any time.
type backgroundHash struct {
	hash hash.Hash
	// filling is the next batch. While running is not done, its goroutine owns hash and hashing.
	filling, hashing []byte
	running          sync.WaitGroup
}

// write adds p to the hash, and does not retain it.
func (h *backgroundHash) write(p []byte) {
	h.filling = append(h.filling, p...)
	if len(h.filling) < hashBatchBytes {
		return
	}
	h.running.Wait()
	h.filling, h.hashing = h.hashing[:0], h.filling
	h.running.Go(func() { h.hash.Write(h.hashing) })
}

// sum returns the hash of all that was written. Call it once.
func (h *backgroundHash) sum() []byte {
	h.running.Wait()
	h.hash.Write(h.filling)
	return h.hash.Sum(nil)
}
