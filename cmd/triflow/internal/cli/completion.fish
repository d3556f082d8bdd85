# fish completion for triflow

function __triflow_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -g __triflow_candidates ($words[1] __complete -- $words[2..] "$current" 2>/dev/null)
    test (count $__triflow_candidates) -gt 0
end

complete -c triflow -e
complete -c triflow -n __triflow_complete -f -a '$__triflow_candidates'
