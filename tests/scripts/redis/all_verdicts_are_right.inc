> ${call} read 0 => right
> ${call} written 0 => right
> ${call} large 0 => right
> ${call} replaced 0 => right
> ${call} new 0 => right
> ${call} between 0 => right
