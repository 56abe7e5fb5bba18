import java.util.Arrays;
import java.util.Locale;

/** The ways to sell a unit. Each has a method in {@link Designs}. */
enum Design {
    UPDATE_FIRST, UPDATE_LAST, FOR_UPDATE, VERSION, BUCKETS, REDIS_LOCK, LUA, READ_FIRST, LUA_GATE, ONE_REQUEST;

    static Design parse(String name) {
        for (Design design : values()) {
            if (design.toString().equals(name)) {
                return design;
            }
        }
        throw new IllegalArgumentException("DESIGN must be one of " + Arrays.toString(values()));
    }

    boolean needsRedis() {
        return this == REDIS_LOCK || reservesInRedis();
    }

    boolean reservesInRedis() {
        return this == LUA || this == LUA_GATE;
    }

    /** Returns whether the design reports "sold out" only to a user who has no live order. */
    boolean checksUser() {
        return this == READ_FIRST || reservesInRedis();
    }

    @Override
    public String toString() {
        return name().toLowerCase(Locale.ROOT).replace('_', '-');
    }
}
