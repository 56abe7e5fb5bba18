"""pretix's settings plus its test middleware, with which `?_debug_flag=skip-locking` skips its locks."""

from pretix.settings import *
from pretix.settings import MIDDLEWARE

MIDDLEWARE.insert(0, "pretix.testutils.middleware.DebugFlagMiddleware")
