# Creates the user `boss`, who manages the others. The format level that this needs rises a moment
# after the first election.
wait $ outboard redis acl setuser boss --add-password on allkeys allchannels +@all +acl|setuser +acl|deluser \
    <<< boss-secret
