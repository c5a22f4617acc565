"""Runs a command under a memory cap. Prints its exit status, peak memory, I/O, CPU time and last output as JSON."""
import json
import resource
import subprocess
import sys
import tempfile

CAP = 1 << 30


def io_bytes():
    """Bytes that this process and its finished children have read and written."""
    with open("/proc/self/io") as lines:
        counts = dict(line.split(": ") for line in lines)
    return int(counts["rchar"]) + int(counts["wchar"])


resource.setrlimit(resource.RLIMIT_DATA, (CAP, CAP))
with tempfile.TemporaryFile() as output:
    before = io_bytes()
    status = subprocess.call(sys.argv[1:], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    io = io_bytes() - before
    output.seek(max(0, output.seek(0, 2) - 2000))
    tail = output.read().decode(errors="replace")
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
cpu = usage.ru_utime + usage.ru_stime
print(json.dumps({"status": status, "peak": usage.ru_maxrss << 10, "io": io, "cpu": cpu, "tail": tail}))
