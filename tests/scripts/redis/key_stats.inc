> INFO stats => "...\nkeyspace_hits:${hits}\r\n..."
> INFO stats => "...\nkeyspace_misses:${misses}\r\n..."
