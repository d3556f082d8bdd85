package cli

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
)

// AllPages calls a List method for every page. It returns the first page, with the items of the
// others appended. items names them in errors. token must point to the page token of req.
func AllPages[Req, Resp any, Page interface {
	*Resp
	proto.Message
	GetNextPageToken() string
}](ctx context.Context, items string, list func(context.Context, *connect.Request[Req]) (*connect.Response[Resp], error), req *Req, token *string) (Page, error) {
	all := Page(new(Resp))
	for first := true; first || *token != ""; first = false {
		resp, err := list(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", items, err)
		}

		page := Page(resp.Msg)
		*token = page.GetNextPageToken()
		for field := range page.ProtoReflect().Range {
			isMerged := first || field.IsList()
			if !isMerged || field.Name() == "next_page_token" {
				page.ProtoReflect().Clear(field)
			}
		}
		proto.Merge(all, page)
	}
	return all, nil
}

// idCompleter is implemented by commands that accept the prefix of an ID. Run calls it first.
type idCompleter interface {
	CompleteID(ctx context.Context) error
}

// partialID matches text that starts like the result of id.New but is shorter.
var partialID = regexp.MustCompile(`^\d.{0,26}$`)

// CompleteID replaces a partial ID with the ID of the only item that starts with it. It returns an
// error if there is no such item or more than one. It does not call list for a complete ID.
func CompleteID[Item interface{ GetId() string }](id *string, list func() ([]Item, error)) error {
	if !partialID.MatchString(*id) {
		return nil
	}

	items, err := list()
	if err != nil {
		return err
	}
	var matches []string
	for _, item := range items {
		if strings.HasPrefix(item.GetId(), *id) {
			matches = append(matches, item.GetId())
		}
	}

	switch len(matches) {
	case 0:
		return fmt.Errorf("no ID starts with %q", *id)
	case 1:
		*id = matches[0]
		return nil
	}
	return fmt.Errorf("%d IDs start with %q, such as %s and %s; use a longer prefix", len(matches), *id, matches[0], matches[1])
}
