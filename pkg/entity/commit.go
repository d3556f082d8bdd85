package entity

import (
	"regexp"
	"strings"
)

var (
	// The groups are the scheme, host and path of a repository. They exclude credentials.
	httpRepository = regexp.MustCompile(`^(https?://)(?:[^/]*@)?([\w.-]+(?::\d+)?)/([\w.%~/-]+)$`)
	sshRepository  = regexp.MustCompile(`^(?:ssh://)?[\w.-]+@([\w.-]+)(?::\d+/|[:/])([\w.%~/-]+)$`)
	commitHash     = regexp.MustCompile(`^[0-9a-fA-F]{7,64}$`)
)

// commitURL returns the web page of a commit as GitHub, GitLab, Gitea and Bitbucket Cloud serve it,
// given the URL of a Git remote. It returns "" if an argument has another form.
func commitURL(repository, revision string) string {
	if !commitHash.MatchString(revision) {
		return ""
	}

	match := httpRepository.FindStringSubmatch(sshRepository.ReplaceAllString(repository, "https://$1/$2"))
	if match == nil {
		return ""
	}

	page := "/commit/"
	if match[2] == "bitbucket.org" {
		page = "/commits/"
	}

	url := match[1] + match[2] + "/" + strings.TrimSuffix(strings.TrimSuffix(match[3], "/"), ".git") + page + revision
	if len(url) > maxLabelBytes {
		return ""
	}
	return url
}
