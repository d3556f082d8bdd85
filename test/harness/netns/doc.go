// Package netns creates private networks of Linux network namespaces. It requires root, ip and nft.
package netns
