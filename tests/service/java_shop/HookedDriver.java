import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Properties;

/** Connector/J for URLs that start with "hooked:", with a hook between the statements of a transaction. */
final class HookedDriver extends com.mysql.cj.jdbc.NonRegisteringDriver {
    static final String PREFIX = "hooked:";

    interface Hook {
        /** The event is a statement that is about to run, or a "commit" or a "rollback" that the server has done. */
        void on(String event) throws Exception;
    }

    static volatile Hook hook = event -> { };

    HookedDriver() throws SQLException {}

    @Override
    public boolean acceptsURL(String url) {
        return url.startsWith(PREFIX);
    }

    @Override
    public Connection connect(String url, Properties properties) throws SQLException {
        Connection real = super.connect(url.substring(PREFIX.length()), properties);
        Class<?>[] types = {Connection.class};
        return (Connection) Proxy.newProxyInstance(getClass().getClassLoader(), types, (proxy, method, arguments) -> {
            try {
                Object result = method.invoke(real, arguments);
                switch (method.getName()) {
                    case "prepareStatement" -> hook.on((String) arguments[0]);
                    case "commit", "rollback" -> hook.on(method.getName());
                    default -> { }
                }
                return result;
            } catch (InvocationTargetException failure) {
                throw failure.getCause();
            }
        });
    }
}
