package suite

import (
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// tables compare a typed get with a raw get of the same rows, and measure a typed put.
func tables() []workload {
	measure := func(name, title, about string, kind load.Kind) workload {
		about += " The table has 100,000 rows, each a struct of four fields with a 128-byte payload."
		return workload{
			Workload: describe(name, title, about, report.ByWorkers, report.Rate),
			kinds:    []load.Kind{load.RowPut, kind}, mix: mix{{kind, 100}},
			shapes: []load.Shape{load.ThreeNodes, load.ThreeNodesRemote, load.OneNode},
			points: workers(1, 64), moreShapes: workers(1, 64),
			keys: manyKeys, preload: true, preloadKind: load.RowPut, valueBytes: smallValue,
		}
	}
	return []workload{
		measure("table-get", "Typed get", "Linearizable reads through package table.", load.RowGet),
		measure("table-get-raw", "Raw get of a row", "Linearizable reads of the rows' bytes.", load.RowGetRaw),
		measure("table-get-decode", "Raw get and decoding", "Raw reads with msgpack.Unmarshal.", load.RowGetDecode),
		measure("table-put", "Typed put", "Puts through package table.", load.RowPut),
	}
}
