package transfer

// ForOffers reports whether a frame from a peer must be passed to [Offers.Handle]. The argument
// head is the Head of the [Frame]. If ForOffers returns false, call [Asked] to check whether the
// frame is a request for a snapshot. If it is not such a request, pass the frame to
// [Fetches.Handle]. ForOffers reads only the frame's type, and does not validate the frame.
func ForOffers(head []byte) bool {
	return len(head) > 1 && (frameType(head[1]) == frameFetch || frameType(head[1]) == frameDone)
}
