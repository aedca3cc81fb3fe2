# Waits for a record that has the fields in ${of} and in ${is}.
wait $ outboard audit -o jsonl
    jsonl [... {${@of} ${@is}} ...]
