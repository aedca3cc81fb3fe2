$ outboard timer list -o json ${@flags}
    jsonl .*.name.0.utf8 ${@are}
