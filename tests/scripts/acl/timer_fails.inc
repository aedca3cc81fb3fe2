wait $ outboard status -o json
    exit 0|10
    json .housekeeping_faults.*.reason [... "...${with}..." ...]
