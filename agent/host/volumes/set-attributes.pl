# Sets extended attributes. The argument is the number of lsetxattr(2). Each line of the input has a
# path, a name and a value in hex. The answer is a line with the error, which is empty on success.
$| = 1;
while (my $line = <STDIN>) {
  chomp $line;
  my ($path, $name, $value) = map { pack "H*", $_ } split /,/, $line, -1;
  print syscall($ARGV[0] + 0, $path, $name, $value, length $value, 0) ? "$!\n" : "\n";
}
