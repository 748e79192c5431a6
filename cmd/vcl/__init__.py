"""`vcl`: the command line."""

import atexit
import gc

# One command makes little garbage, and looking for it while modules load took a tenth of its time. It stays
# bounded for `get --watch`, which lives for days.
gc.set_threshold(100_000)
# Python's last look for it takes another tenth. No finalizer is sure to run then: close what you open.
atexit.register(gc.freeze)
