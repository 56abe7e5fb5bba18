# Listens on all addresses at the given ports, as a user's own servers would.
# Prints "listening", and then a line for each connection.
use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;

$| = 1;
my $listeners = IO::Select->new;
for my $port (@ARGV) {
    $listeners->add(IO::Socket::INET->new(LocalPort => $port, Listen => 128, ReuseAddr => 1) or die "port $port: $!");
}
print "listening\n";

while (my @ready = $listeners->can_read) {
    for my $listener (@ready) {
        print "a connection to port ", $listener->sockport, "\n";
        $listener->accept;
    }
}
