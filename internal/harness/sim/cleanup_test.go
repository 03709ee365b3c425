package sim

import "testing"

func TestStoresWithStreamsAreTrimmedByAge(t *testing.T) {
	t.Parallel()
	const mostSeeds = 1000
	for seed := uint64(1); seed <= mostSeeds; seed++ {
		p := Draw(seed)
		if p.storeKeepBytes() == 0 && p.Streams.Count > 0 && demand(t, seed).Reached.count[trimmedByAge] > 0 {
			return
		}
	}
	t.Fatalf("no log was trimmed by age in %d seeds", mostSeeds)
}
