package main

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// batchRows is the number of rows in a transaction.
const batchRows = 1000

// runStep opens a store, runs a step, and prints the CPU time of both.
func runStep(step, system, dir string) error {
	slog.SetLogLoggerLevel(slog.LevelError)
	before, known := load.OwnCPU()
	if !known {
		return errors.New("this operating system does not report CPU time")
	}
	s, err := open(system, dir)
	if err != nil {
		return err
	}
	switch step {
	case "open":
	case "fill":
		err = fill(s)
	case "get":
		err = s.get(keyOf(0))
	case "load": // It includes Close, so that a system gains nothing by postponing work.
		err = errors.Join(s.load(*rows), s.Close())
	default:
		err = fmt.Errorf("unknown step %q", step)
	}
	if err != nil {
		return err
	}
	after, _ := load.OwnCPU()
	fmt.Println(after - before)
	if step == "fill" || step == "load" { // After fill, the process ends as in a crash.
		return nil
	}
	return s.Close()
}

func keyOf(id int64) []byte { return fmt.Appendf(nil, "key/%012d", id) }

// fill writes keys in order, with random values. A pair has 1,000 bytes.
func fill(s store) error {
	random := rand.NewChaCha8([32]byte{})
	return writeAll(s, *rows, func(id int64) (pair, error) {
		p := pair{keyOf(id), make([]byte, 984)}
		_, err := random.Read(p.value)
		return p, err
	})
}

func writeAll(s store, rows int64, pairOf func(id int64) (pair, error)) (err error) {
	for first := int64(0); first < rows; first += batchRows {
		pairs := make([]pair, min(batchRows, rows-first))
		for i := range pairs {
			if pairs[i], err = pairOf(first + int64(i)); err != nil {
				return err
			}
		}
		if err := s.write(pairs); err != nil {
			return err
		}
	}
	return nil
}
