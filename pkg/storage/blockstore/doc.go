// Package blockstore keeps bulky pieces of things that have an id, a start and a duration, such as the spans of traces:
// written once, in their order, many compressed together, found again by id or by what they contain.
//
// # Promise
//
//   - Write has its pieces on disk with one write and one sync. They are part of the archive from Keep on, between which the
//     owner notes the new End in a place of his own, together with what refers to the pieces. Open is given that End,
//     and what lies behind it is written over: so after a crash there is what the owner refers to, and nothing else.
//   - All blocks are about full, however few pieces come at a time. Pieces that do not fill one are loose: the owner notes them too,
//     beside End, until they are written with later ones. He has a log anyway, so that they cost no sync of their own, and a
//     place is known before its block is written. So nothing has to be merged, and no place ever changes.
//   - What is on disk is not rewritten. Room is made by dropping the oldest segment, which is the removal of two files.
//   - Everything read is checked by a sum. Damage costs the block that it hit, and is reported; the others are read.
//   - An index that is missing or damaged is made again from its segment.
//   - After a failed write or sync the file is not written again; the next Write begins a new one.
//
// Write, Keep and Drop are for one goroutine at a time; all else may be called by many, also meanwhile.
//
// # Searching
//
// A piece comes with terms: hashes of whatever a search may ask for. Each block lists the terms of its pieces and has the bounds
// of their starts and durations; the index of a full segment says for each term which blocks list it. So a search reads one
// sheet of some KiB a segment and term, and then the blocks that have all terms, the latest first, and can stop early.
//
// A piece may hold many things of the same time, such as log records, which have a place in time each: parts. A search then gives these,
// in their order, whatever pieces they are in. Short pieces make it look into few blocks.
//
// # Files
//
//	<number, 16 hex digits>.segment   a header of 64 bytes, and blocks
//	<number, 16 hex digits>.index     of a segment that is full: its blocks, its ids in order, its terms in order
//
// Numbers are little endian, sums CRC-32C. A block begins at a multiple of 64 bytes:
//
//	┌─────────────┬────────────────────────────────────────────┬──────────────────┬──────────────────┬───────┐
//	│ head, 104 B │ entries: id 16, start 8, duration 8, len 4 │ terms, about 3 B │ pieces, one s2   │ zeros │
//	│             │                                            │ each             │ block            │       │
//	└─────────────┴────────────────────────────────────────────┴──────────────────┴──────────────────┴───────┘
//
// The head is the type head. The terms begin at the next multiple of 64, and are 32 bits of each hash, in order, as the gaps
// between them.
//
// An index is a header, the heads of all blocks, a filter of the ids, the first id of each page, the first term of each sheet,
// the pages, and the sheets. A page is 4096 bytes with up to 127 ids in order, each with the start and the place of its newest
// piece; a sheet is what the type postings says. All but the pages and sheets stays in memory, about 2 bytes an id and 100 a block,
// so that looking an id up costs one read of one page, and mostly none where it is not.
//
// Blocks of version 1 have a Bloom filter instead of the terms. A search reads it of each.
package blockstore
