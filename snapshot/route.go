package snapshot

// ForOffers reports whether a frame from a peer must go to Offers.Handle. All other frames,
// including malformed ones, go to Fetches.Handle. It needs only the frame's head, and does not
// validate it.
func ForOffers(head []byte) bool {
	return len(head) > 1 && (frameType(head[1]) == frameFetch || frameType(head[1]) == frameDone)
}
