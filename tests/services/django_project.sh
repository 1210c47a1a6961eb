# Creates the repository of the application in docs/examples/django. Its page counts the users.
mkdir -p /opt/notes/notes; cd /opt/notes
printf 'django==5.2.1\ngunicorn\npsycopg\n' > requirements.txt
cat > manage.py <<'END'
import os, sys, django.core.management
os.environ["DJANGO_SETTINGS_MODULE"] = "notes.settings"
django.core.management.execute_from_command_line(sys.argv)
END
cat > notes/settings.py <<'END'
SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = "test", ["*"], "notes.urls"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "notes", "USER": "notes"}}
END
cat > notes/urls.py <<'END'
from django.contrib.auth.models import User
from django.http import HttpResponse
from django.urls import path
urlpatterns = [path("", lambda request: HttpResponse(f"{User.objects.count()} users"))]
END
cat > notes/wsgi.py <<'END'
import os, django.core.wsgi
os.environ["DJANGO_SETTINGS_MODULE"] = "notes.settings"
application = django.core.wsgi.get_wsgi_application()
END
git init -qb main; git add .; git -c user.name=a -c user.email=a@b commit -qm one
