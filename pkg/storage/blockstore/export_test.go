package blockstore

// EncodeSegmentHeader returns a segment header with the given format version.
func HeaderOfVersion(v uint32, number uint64) []byte {
	b := make([]byte, headerSize)
	frame(b, &header{Magic: segmentMagic, Version: v, Number: number}, headerSize, headerSummed)
	return b
}
