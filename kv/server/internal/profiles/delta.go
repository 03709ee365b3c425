package profiles

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// Field numbers of pprof's profile.proto.
const (
	profileSample, profileLocation, profileDuration = 2, 4, 10
	sampleLocations, sampleValues, sampleLabel      = 1, 2, 3
	locationID, locationAddress                     = 1, 3
	labelNumber                                     = 3
)

// message is a protocol buffer message: the occurrences of each field, by number.
type message map[uint64][]field

// field is a varint, or bytes if data is not nil. Profiles have no other wire types.
type field struct {
	number uint64
	data   []byte
}

// decode parses a message that this process's runtime has written, and so trusts its lengths.
func decode(b []byte) message {
	m := message{}
	for len(b) > 0 {
		tag, n := binary.Uvarint(b)
		value, k := binary.Uvarint(b[n:])
		b = b[n+k:]
		f := field{number: value}
		if tag&7 == 2 {
			f.data, b = b[:value], b[value:]
		}
		m[tag>>3] = append(m[tag>>3], f)
	}
	return m
}

func (m message) encode() []byte {
	b := []byte{}
	for id, fields := range m {
		for _, f := range fields {
			if f.data == nil {
				b = binary.AppendUvarint(binary.AppendUvarint(b, id<<3), f.number)
			} else {
				b = append(binary.AppendUvarint(binary.AppendUvarint(b, id<<3|2), uint64(len(f.data))), f.data...)
			}
		}
	}
	return b
}

// numbers returns the values of a numeric field, packed or not.
func (m message) numbers(id uint64) (all []uint64) {
	for _, f := range m[id] {
		if f.data == nil {
			all = append(all, f.number)
		}
		for b := f.data; len(b) > 0; {
			value, n := binary.Uvarint(b)
			all, b = append(all, value), b[n:]
		}
	}
	return all
}

// eachSample reads a profile and calls f for each sample. The key identifies the sample's stack and
// allocation size across profiles of one process.
func eachSample(compressed io.Reader, f func(key string, sample message)) (message, error) {
	r, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	profile, addresses := decode(b), map[uint64][]uint64{}
	for _, l := range profile[profileLocation] {
		location := decode(l.data)
		addresses[location.numbers(locationID)[0]] = location.numbers(locationAddress)
	}
	for _, s := range profile[profileSample] {
		sample, key := decode(s.data), []uint64{}
		for _, id := range sample.numbers(sampleLocations) {
			key = append(key, addresses[id]...)
		}
		for _, label := range sample[sampleLabel] {
			key = append(key, decode(label.data).numbers(labelNumber)...)
		}
		f(fmt.Sprint(key), sample)
	}
	return profile, nil
}

// writeDelta writes the profile after, less the profile before. Stacks that only before has are left
// out; the heap, block and mutex profiles never lose a stack.
func writeDelta(w io.Writer, before, after io.Reader, d time.Duration) error {
	earlier := map[string][][]uint64{}
	_, errBefore := eachSample(before, func(key string, sample message) {
		earlier[key] = append(earlier[key], sample.numbers(sampleValues))
	})
	var changed []field
	profile, errAfter := eachSample(after, func(key string, sample message) {
		var values []field
		for i, value := range sample.numbers(sampleValues) {
			for _, was := range earlier[key] {
				value -= was[i] // two's complement, as int64 is encoded
			}
			values = append(values, field{number: value})
		}
		delete(earlier, key)
		sample[sampleValues] = values
		if slices.ContainsFunc(values, func(f field) bool { return f.number != 0 }) {
			changed = append(changed, field{data: sample.encode()})
		}
	})
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	profile[profileSample], profile[profileDuration] = changed, []field{{number: uint64(d)}}
	compressed := gzip.NewWriter(w)
	_, err := compressed.Write(profile.encode())
	return errors.Join(err, compressed.Close())
}
