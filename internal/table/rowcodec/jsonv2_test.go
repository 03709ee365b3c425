//go:build goexperiment.jsonv2

package rowcodec

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// streamed stores only Kept, under another name.
type streamed struct{ Kept, Lost int }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, optional[int]{s.Kept})
}

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	var stored optional[int]
	err := json.UnmarshalDecode(d, &stored)
	s.Kept = stored.V
	return err
}

type streamedSecret string

func (streamedSecret) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, "***") }

func TestStreamingMethodsAreCheckedLikeOthers(t *testing.T) {
	value := inPlaces(streamed{Kept: 1})
	requireReads(t, jsonFormat, mustMarshal(t, jsonFormat, value), value)
	requireLibraryBytes(t, jsonFormat, boxed[any](streamed{Kept: 1}))
	requireUpdate(t, mustMarshal(t, jsonFormat, streamed{Kept: 1}), streamed{})
	_, err := marshal(jsonFormat, boxed(streamed{1, 2}))
	require.ErrorContains(t, err, "field V.Lost")
	_, err = marshal(jsonFormat, boxed(streamedSecret("a")))
	require.ErrorContains(t, err, "does not come back equal")
}
