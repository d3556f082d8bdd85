package blockstore

// HeaderOfVersion is the header of a segment of some version.
func HeaderOfVersion(v uint32, number uint64) []byte {
	b := make([]byte, headerSize)
	frame(b, &header{Magic: segmentMagic, Version: v, Number: number}, headerSize, headerSummed)
	return b
}
