# The assertions of the scripts that try packages. The first one that fails shows its output and ends the script.

expect() { # expect WHAT COMMAND...
    local output
    output=$("${@:2}" 2>&1) || { printf 'WRONG %s\n%s\n' "$1" "$output"; exit 1; }
    printf 'ok    %s\n' "$1"
}

fails_with() { # fails_with TEXT COMMAND...
    local output code=0
    output=$("${@:2}" 2>&1) || code=$?
    echo "$output"
    [[ $code != 0 && $output == *"$1"* ]]
}
