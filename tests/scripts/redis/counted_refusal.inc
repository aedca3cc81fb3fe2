wait $ outboard limits -o json
    json .limits [... {name ${limit} refusals {count :1..}} ...]
