import java.util.Arrays;
import java.util.Locale;

/** The ways to sell a unit. Each has a method in {@link Designs}. */
enum Design {
    UPDATE_FIRST, UPDATE_LAST, FOR_UPDATE, VERSION, BUCKETS, REDIS_LOCK, LUA, ONE_REQUEST;

    static Design parse(String name) {
        for (Design design : values()) {
            if (design.toString().equals(name)) {
                return design;
            }
        }
        throw new IllegalArgumentException("DESIGN must be one of " + Arrays.toString(values()));
    }

    boolean needsRedis() {
        return this == REDIS_LOCK || this == LUA;
    }

    @Override
    public String toString() {
        return name().toLowerCase(Locale.ROOT).replace('_', '-');
    }
}
