package blockstore

// EncodeSegmentHeader returns a segment header with the given format version.
func EncodeSegmentHeader(v uint32, number uint64) []byte {
	b := make([]byte, fileHeaderSize)
	encodeHeader(b, &fileHeader{Magic: segmentMagic, Version: v, Number: number}, fileHeaderSize, fileChecksumEnd)
	return b
}
