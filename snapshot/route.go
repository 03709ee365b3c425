package snapshot

// ForOffers reports whether a frame from a peer must be passed to [Offers.Handle]. head is the
// frame's Head. If ForOffers returns false, call [Asked] to check whether the frame is a request
// for a snapshot. Pass all other frames to [Fetches.Handle]. ForOffers reads only the frame's type,
// and does not validate the frame.
func ForOffers(head []byte) bool {
	return len(head) > 1 && (frameType(head[1]) == frameFetch || frameType(head[1]) == frameDone)
}
