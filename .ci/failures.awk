# Prints one line for each failed test in libtest's output: the start and the end of its message.
function flush() {
    if (length(message) > 900) message = substr(message, 1, 400) " [...] " substr(message, length(message) - 500)
    if (name) print name ":" message
    name = message = ""
}

/^---- .* stdout ----$/ { flush(); name = $2; next }
/^(stack backtrace|failures):$/ { flush() }
name && NF { $1 = $1; message = message " " $0 }
END { flush() }
