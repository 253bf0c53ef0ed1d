#!/usr/bin/env bash
# Stops the nodes of this container cleanly.
pids=()
for folder in /proc/[0-9]*; do
    { mapfile -d '' -t words < "$folder/cmdline"; } 2> /dev/null
    # The interpreter, the script, and its command.
    [[ ${words[1]-} = */barnabas && ${words[2]-} = serve ]] && pids+=("${folder#/proc/}")
done
if [[ ${#pids[@]} = 0 ]]; then
    echo "No kafka server to stop"
    exit 1
fi
kill -s "${SIGNAL:-TERM}" "${pids[@]}"
