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
	// commitPage matches a result of commitURL. The groups are the repository, the type of the page and the hash.
	commitPage = regexp.MustCompile(`^(.+)/(commits?)/(\w+)$`)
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

// CompareURL returns the web page that shows the changes from one commit to another, given their values of
// Resource.Commit. It returns "" unless they are different commits of one repository.
func CompareURL(before, after string) string {
	from, to := commitPage.FindStringSubmatch(before), commitPage.FindStringSubmatch(after)
	if from == nil || to == nil || from[1] != to[1] || before == after {
		return ""
	}

	if isBitbucket := to[2] == "commits"; isBitbucket {
		return to[1] + "/branches/compare/" + to[3] + "%0D" + from[3]
	}
	return to[1] + "/compare/" + from[3] + "..." + to[3]
}
