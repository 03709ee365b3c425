package load

import (
	"math"
	"math/rand/v2"
	"slices"
)

// KeyBytes is the length of every key: KeyPrefix and ten hexadecimal digits.
const KeyBytes = 16

// KeyPrefix begins every key, so that on a shared cluster a run's keys can be distinguished from
// other data, and removed.
const KeyPrefix = "bench/"

// AppendKey appends the key for a number, which must be below 1<<40, to dst. Consecutive numbers
// sort far apart, because they are multiplied by an odd factor, which causes no collisions.
func AppendKey(dst []byte, number uint64) []byte {
	return appendScattered(dst, scatter(number))
}

// SortedKeys sorts the keys of the numbers in [0, n), in 8 bytes each. It returns a function that
// returns the key at a position in [0, n).
func SortedKeys(n uint64) func(position uint64) []byte {
	all := make([]uint64, n)
	for i := range n {
		all[i] = scatter(i)
	}
	slices.Sort(all)
	return func(position uint64) []byte { return appendScattered(make([]byte, 0, KeyBytes), all[position]) }
}

func scatter(number uint64) uint64 { return number * 0x9e3779b97f5 & (1<<40 - 1) }

func appendScattered(dst []byte, scattered uint64) []byte {
	const digits = "0123456789abcdef"
	dst = append(dst, KeyPrefix...)
	for shift := 36; shift >= 0; shift -= 4 {
		dst = append(dst, digits[scattered>>shift&15])
	}
	return dst
}

// Values generates incompressible values of a fixed length. It is not safe for concurrent use.
type Values struct {
	block  []byte
	length int
	rng    *rand.Rand
}

// NewValues returns a generator of values of length bytes, drawn from rng.
func NewValues(length int, rng *rand.Rand) *Values {
	v := &Values{block: make([]byte, length+4096), length: length, rng: rng}
	for i := range v.block {
		v.block[i] = byte(rng.Uint32())
	}
	return v
}

// Next returns a value, which the caller must not modify.
func (v *Values) Next() []byte {
	at := v.rng.IntN(len(v.block) - v.length)
	return v.block[at : at+v.length : at+v.length]
}

// Zipf chooses numbers in [0, n) so that the k-th most popular is chosen in proportion to 1/k^0.99,
// as YCSB does (Gray et al., "Quickly Generating Billion-Record Synthetic Databases", 1994). It is
// immutable.
type Zipf struct {
	n                 float64
	zetan, alpha, eta float64
}

// zipfTheta is YCSB's skew.
const zipfTheta = 0.99

// NewZipf returns a Zipf over n numbers; n must be at least 1. It takes O(n) time.
func NewZipf(n uint64) *Zipf {
	z := &Zipf{n: float64(n), alpha: 1 / (1 - zipfTheta)}
	for i := uint64(1); i <= n; i++ {
		z.zetan += math.Pow(float64(i), -zipfTheta)
	}
	zeta2 := 1 + math.Pow(2, -zipfTheta)
	z.eta = (1 - math.Pow(2/z.n, 1-zipfTheta)) / (1 - zeta2/z.zetan)
	return z
}

// Rank returns a random rank, where 0 is the most popular.
func (z *Zipf) Rank(rng *rand.Rand) uint64 {
	u := rng.Float64()
	switch uz := u * z.zetan; {
	case uz < 1:
		return 0
	case uz < 1+math.Pow(0.5, zipfTheta):
		return min(1, uint64(z.n)-1)
	}
	return min(uint64(z.n*math.Pow(z.eta*u-z.eta+1, z.alpha)), uint64(z.n)-1)
}
